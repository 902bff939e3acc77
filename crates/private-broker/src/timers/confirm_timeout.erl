% Ends the short confirm timeout of the start. New delay queues read the setting, but the forwarder of an existing one
% has copied it into its state. One that is older than the listeners keeps it until it has moved what was held back.
RaisesTimeout andalso spawn(fun() ->
    Raise = fun(State) ->
        list_to_tuple([case Field of ShortTimeout -> LongTimeout; _ -> Field end || Field <- tuple_to_list(State)])
    end,
    RaiseAfter = fun(Oldest) ->
        [catch sys:replace_state(Process, Raise)
         || Process <- processes(), Process > Oldest, {rabbit_fifo_dlx_worker, _, _} <- [proc_lib:initial_call(Process)]]
    end,
    application:set_env(rabbit, dead_letter_worker_publisher_confirm_timeout, LongTimeout),
    catch RaiseAfter(lists:min([maps:get(pid, Listener) || Listener <- maps:values(ranch:info())])),
    % Single seconds let a stall count as one.
    [Second() || _ <- lists:seq(1, 3 * ShortTimeout div 1000)],
    RaiseAfter(whereis(init))
end).

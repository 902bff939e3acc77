% Stops an idle broker. The listeners' counters reveal connections that have come and gone between two checks.
spawn(fun() ->
    Limit = fun() ->
        case file:read_file("idle-stop") of
            {ok, Text} -> try binary_to_integer(Text) catch error:badarg -> infinity end;
            {error, _} -> DefaultIdleSeconds
        end
    end,
    Count = fun Loop(Before, IdleSeconds) ->
        Second(),
        Listeners = maps:values(ranch:info()),
        Now = [maps:get(metrics, Listener) || Listener <- Listeners],
        Open = lists:sum([maps:get(all_connections, Listener) || Listener <- Listeners]),
        case Open =:= 0 andalso Now =:= Before of
            false -> Loop(Now, 0);
            true ->
                case IdleSeconds + 1 >= Limit() of
                    false -> Loop(Now, IdleSeconds + 1);
                    true -> file:rename("may-stop.flag", "idle.flag") =:= ok andalso init:stop()
                end
        end
    end,
    filelib:is_file("may-stop.flag") andalso Count([], 0)
end).

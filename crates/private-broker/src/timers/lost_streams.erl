% Deletes the streams whose coordinator a kill or a power cut has lost, so that they can be declared anew. RabbitMQ writes
% the coordinator's name to disk only some time after the first stream, and AMQP cannot delete such a stream.
spawn(fun() ->
    IdOf = fun(Stream) -> maps:get(name, amqqueue:get_type_state(Stream)) end,
    % The coordinator does not yet know a stream that a client is declaring. An ID ends with the time of that declaration.
    IsNew = fun(Stream) ->
        Declared = (catch list_to_integer(lists:last(string:split(IdOf(Stream), "_", trailing)))),
        Declared >= erlang:system_info(start_time) + erlang:time_offset() andalso Declared =< erlang:system_time()
    end,
    IsUnknown = fun(Stream) ->
        ra_directory:uid_of(coordination, rabbit_stream_coordinator) =:= undefined orelse
            rabbit_stream_coordinator:members(IdOf(Stream)) =:= {error, not_found}
    end,

    % RabbitMQ 3.10 takes a queue's name, and later versions take the queue.
    Delete = fun(Queue) ->
        [catch rabbit_amqqueue:internal_delete(Form, <<"worker">>) || Form <- [Queue, amqqueue:get_name(Queue)]]
    end,
    % Mnesia lists a lost stream only in this table, which Khepri does not have.
    Queues = try ets:tab2list(rabbit_durable_queue) catch error:badarg -> rabbit_amqqueue:list() end,
    Streams = [Queue || Queue <- Queues, amqqueue:get_type(Queue) =:= rabbit_stream_queue],
    [Delete(Stream) || Stream <- Streams, not IsNew(Stream), IsUnknown(Stream)]
end).

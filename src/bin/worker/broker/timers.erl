% The private broker evaluates this file in its directory when it has started. `worker broker` rewrites it, and binds
% the variables above. Each timer is a process of its own, so one that fails on a later RabbitMQ affects nothing else.

Second = fun() -> timer:sleep(1000) end.

% Mirrors the resource alarms in flags, from which a run explains why it waits.
spawn(fun() ->
    Mirror = fun Loop(Before) ->
        Now = [atom_to_list(Kind) ++ "-alarm.flag" || {{resource_limit, Kind, _}, _} <- rabbit_alarm:get_alarms()],
        [file:write_file(Flag, "") || Flag <- Now -- Before],
        [file:delete(Flag) || Flag <- Before -- Now],
        Second(),
        Loop(Now)
    end,
    Mirror([])
end).

% Syncs what the queues have written. RabbitMQ 4 confirms a message for a classic queue without syncing it, and no
% version syncs a stream. Quorum queues sync their own log.
spawn(fun() ->
    DirectoryOf = fun(Queue) ->
        {resource, VHost, _, Name} = amqqueue:get_name(Queue),
        case amqqueue:get_type(Queue) of
            rabbit_stream_queue -> osiris_log:directory(maps:get(name, amqqueue:get_type_state(Queue)));
            _ ->
                Digest = binary:decode_unsigned(erlang:md5([<<"queue">>, VHost, Name])),
                filename:join([rabbit_vhost:msg_store_dir_path(VHost), "queues", integer_to_list(Digest, 36)])
        end
    end,

    % A file may vanish at any time. But a lack of file descriptors fails the whole round, which is then repeated.
    Attempt = fun(SyncPath, Path, Since) ->
        case catch SyncPath(Path, Since) of
            {'EXIT', {{badmatch, {error, Reason}} = Error, _}} when Reason =:= emfile; Reason =:= enfile -> error(Error);
            _ -> ok
        end
    end,
    SyncIfNewer = fun(Path, Since) ->
        {ok, Info} = file:read_file_info(Path, [raw, {time, posix}]),
        {Type, Modified} = {element(3, Info), element(6, Info)},
        Modified >= Since andalso begin
            {ok, File} = file:open(Path, [raw, read] ++ [directory || Type =:= directory]),
            file:sync(File),
            file:close(File)
        end
    end,
    SyncDirectory = fun(Directory, Since) ->
        {ok, Names} = file:list_dir(Directory),
        Paths = [filename:join(Directory, Name) || Name <- Names] ++ [Directory, filename:dirname(Directory)],
        [Attempt(SyncIfNewer, Path, Since) || Path <- Paths]
    end,

    % A queue whose process has done no work has written nothing. Large messages are in a store that all queues share.
    SyncBusy = fun(WorkBefore, Since) ->
        Queues = [{amqqueue:get_pid(Queue), Queue} || Queue <- rabbit_amqqueue:list()],
        Work = maps:from_list([{Pid, process_info(Pid, reductions)} || {Pid, _} <- Queues, is_pid(Pid)]),
        Busy = [DirectoryOf(Queue) || {Pid, Queue} <- Queues, maps:find(Pid, Work) =/= maps:find(Pid, WorkBefore)],
        Stores = [filename:join(rabbit_vhost:msg_store_dir_path(VHost), "msg_store_persistent")
                  || VHost <- rabbit_vhost:list_names()],
        [Attempt(SyncDirectory, Directory, Since) || Directory <- Stores ++ Busy],
        Work
    end,

    % The broker counts each confirm after its write, so an idle broker need not look at its queues.
    Sync = fun Loop(CountersBefore, WorkBefore, SyncedAt) ->
        Counters = rabbit_global_counters:overview(),
        Now = os:system_time(second),
        % A file's time may lag behind the clock, and the clock may have been set back.
        Outcome = Counters =/= CountersBefore andalso (catch SyncBusy(WorkBefore, min(SyncedAt, Now - 1) - 1)),

        Second(),
        case Outcome of
            #{} = Work -> Loop(Counters, Work, Now);
            _ -> Loop(CountersBefore, WorkBefore, SyncedAt)
        end
    end,

    % The broker confirms tasks before it evaluates this file, and a broker that was killed has left its last writes
    % unsynced. The first round therefore covers all that the kernel may still hold back.
    Sync(unknown, #{}, os:system_time(second) - 60)
end).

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

% Gives a leader to each quorum queue that RabbitMQ has forgotten in the same way. 3.10 starts it anew, without an election.
spawn(fun() ->
    Servers = [amqqueue:get_pid(Queue) || Queue <- rabbit_amqqueue:list(), amqqueue:get_type(Queue) =:= rabbit_quorum_queue],
    Second(),
    [catch ra:trigger_election(Server) || {Name, _} = Server <- Servers, ra_leaderboard:lookup_leader(Name) =:= undefined]
end).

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

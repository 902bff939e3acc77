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

% Syncs what has changed in the data directory. RabbitMQ 4 confirms a message for a classic queue without syncing it,
% and no version syncs a stream.
spawn(fun() ->
    % A file may vanish at any time, and some file systems cannot sync a directory.
    ErrorsOf = fun
        (Path, {error, Reason}) when Reason =/= enoent, Reason =/= einval -> [{Path, Reason}];
        (_, _) -> []
    end,
    SyncPath = fun(Path) ->
        case file:open(Path, [raw, read] ++ [directory || filelib:is_dir(Path)]) of
            {ok, File} ->
                Synced = file:sync(File),
                file:close(File),
                ErrorsOf(Path, Synced);
            Error -> ErrorsOf(Path, Error)
        end
    end,

    % `find` takes a quarter of the time of a walk in this interpreted file. It exits with 1 if a file vanishes.
    SyncChanged = fun(Since) ->
        ok = file:write_file("synced", "", [raw]),
        {ok, Info} = file:read_file_info("synced", [raw, {time, posix}]),
        ok = file:write_file_info("synced", setelement(_Modified = 6, Info, Since), [raw, {time, posix}]),

        Found = os:cmd("find data/ -newer synced 2> /dev/null; [ $? -le 1 ] && echo listed"),
        ["listed" | Paths] = lists:reverse(string:lexemes(Found, "\n")),
        lists:flatmap(SyncPath, Paths)
    end,

    % The broker counts each confirm after its write, so an idle broker need not look at its files.
    Sync = fun Loop(CountersBefore, SyncedAt) ->
        Counters = rabbit_global_counters:overview(),
        Now = os:system_time(second),
        % A file's time may lag behind the clock, and the clock may have been set back.
        Outcome = Counters =/= CountersBefore andalso (catch SyncChanged(min(SyncedAt, Now - 1) - 1)),

        Second(),
        case Outcome of
            [] -> Loop(Counters, Now);
            false -> Loop(CountersBefore, SyncedAt);
            Errors ->
                logger:warning("cannot sync the broker's data: ~0P", [Errors, 30]),
                file:write_file("sync-failed.flag", "", [raw]),
                Loop(CountersBefore, SyncedAt)
        end
    end,

    % The broker confirms tasks before it evaluates this file, and a broker that was killed has left its last writes
    % unsynced. The first round therefore covers all that the kernel may still hold back.
    Sync(unknown, os:system_time(second) - 60)
end).

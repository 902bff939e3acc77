% Syncs what has changed in the data directory. RabbitMQ 4 confirms a message for a classic queue without syncing it,
% and no version syncs a stream.
spawn(fun() ->
    % The broker removes and creates files and directories at any time, so only opening a path tells what it is.
    Open = fun(Path) ->
        case file:open(Path, [raw, read]) of
            {error, eisdir} -> file:open(Path, [raw, read, directory]);
            Opened -> Opened
        end
    end,

    % A path that has vanished or been replaced needs no sync, and some file systems cannot sync a directory.
    ErrorsOf = fun
        (Step, Path, {error, Reason}) ->
            [{Step, Path, Reason} || not lists:member(Reason, [enoent, enotdir, einval])];
        (_, _, ok) -> []
    end,
    SyncPath = fun(Path) ->
        case Open(Path) of
            {ok, File} ->
                Synced = file:sync(File),
                file:close(File),
                ErrorsOf(sync, Path, Synced);
            Error -> ErrorsOf(open, Path, Error)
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
    Sync = fun Loop(CountersBefore, SyncedAt, HasLostWrites) ->
        Counters = rabbit_global_counters:overview(),
        Now = os:system_time(second),
        % A file's time may lag behind the clock, and the clock may have been set back.
        Outcome = Counters =/= CountersBefore andalso (catch SyncChanged(min(SyncedAt, Now - 1) - 1)),

        % A later round makes up for a file that could not be opened. After a failed sync, however, the kernel may have
        % dropped the writes, although the next sync succeeds.
        Second(),
        case Outcome of
            [] ->
                HasLostWrites orelse file:delete("sync-failed.flag"),
                Loop(Counters, Now, HasLostWrites);
            false -> Loop(CountersBefore, SyncedAt, HasLostWrites);
            Errors ->
                logger:warning("cannot sync the broker's data: ~0P", [Errors, 30]),
                file:write_file("sync-failed.flag", "", [raw]),
                HasFailedSync = is_list(Errors) andalso lists:keymember(sync, 1, Errors),
                Loop(CountersBefore, SyncedAt, HasLostWrites orelse HasFailedSync)
        end
    end,

    % The broker confirms tasks before it evaluates this file, and a broker that was killed has left its last writes
    % unsynced. The first round therefore covers all that the kernel may still hold back.
    Sync(unknown, os:system_time(second) - 60, false)
end).

% Halts the private broker after the errors that would leave it running but useless. It starts again after a halt as
% after a kill. Erlang evaluates this file before RabbitMQ boots.

Halt = fun(Reason) ->
    catch file:write_file("output.log", ["\nBOOT FAILED\n" || (catch rabbit_boot_state:get()) =:= booting] ++
        ["Halted: ", Reason, "\n"], [append, raw]),
    erlang:halt(1, [{flush, false}])
end.

Contains = fun
    Search([First | Rest], Atom) -> Search(First, Atom) orelse Search(Rest, Atom);
    Search(Term, Atom) when is_tuple(Term) -> Search(tuple_to_list(Term), Atom);
    Search(Term, Atom) when is_map(Term) -> Search(maps:values(Term), Atom);
    Search(Term, Atom) -> Term =:= Atom
end.

IsDiskFull = fun() ->
    Written = file:write_file("probe", binary:copy(<<1>>, 3000000), [raw]),
    file:delete("probe", [raw]),
    lists:member(Written, [{error, enospc}, {error, edquot}])
end.

% Any text may come from a client, so only an atom or the disk itself is evidence.
Check = fun(#{level := Level, msg := Message}, _) ->
    HasText = fun(Text) ->
        logger:compare_levels(Level, error) =/= lt andalso binary:match(term_to_binary(Message), Text) =/= nomatch
    end,
    Mentions = fun(Atom) -> HasText(atom_to_binary(Atom)) andalso Contains(Message, Atom) end,

    % After a failed write, parts of the broker stay down even when the disk has room again, such as its list of users.
    (Mentions(enospc) orelse Mentions(edquot) orelse (HasText(<<"no space left on device">>) andalso IsDiskFull())) andalso
        Halt("its disk was full"),

    % The boot waits for ever for a helper process that has crashed on a damaged file.
    Mentions(worker_pool_worker) andalso (catch rabbit_boot_state:get()) =:= booting andalso
        Halt("it cannot read a queue's files"),
    ignore
end.
logger:add_primary_filter(halts, {Check, none}).

% Without its locked file, no command can find or stop this broker, and a new broker may already use the same paths. The
% name is relative, so it still leads to a directory that is unmounted or hidden. An unreachable share gives other errors.
spawn(fun() ->
    {ok, Group} = prim_file:read_file("broker.pid"),
    Watch = fun Loop() ->
        timer:sleep(500),
        case prim_file:read_file("broker.pid") of
            {ok, Group} -> Loop();
            {error, Reason} when Reason =/= enoent -> Loop();
            _ -> erlang:halt(1, [{flush, false}])
        end
    end,
    Watch()
end).

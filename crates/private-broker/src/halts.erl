% Halts the private broker after the errors that would leave it running but useless. It starts again after a halt as
% after a kill. Erlang evaluates this file before RabbitMQ boots.

Halt = fun(Reason) ->
    catch file:write_file("output.log", ["\nBOOT FAILED\n" || (catch rabbit_boot_state:get()) =:= booting] ++
        ["Halted: ", Reason, "\n"], [append, raw]),
    erlang:halt(1, [{flush, false}])
end.

% The patterns are searched in the encoded message, in which an atom follows its length.
Check = fun(#{level := Level, msg := Message}, _) ->
    Mentions = fun(Patterns) ->
        logger:compare_levels(Level, error) =/= lt andalso binary:match(term_to_binary(Message), Patterns) =/= nomatch
    end,

    % After a failed write, parts of the broker stay down even when the disk has room again, such as its list of users.
    Mentions([<<6, "enospc">>, <<6, "edquot">>, <<"no space left on device">>]) andalso Halt("its disk was full"),

    % The boot waits for ever for a helper process that has crashed on a damaged file.
    Mentions([<<18, "worker_pool_worker">>]) andalso (catch rabbit_boot_state:get()) =:= booting andalso
        Halt("it cannot read a queue's files"),
    ignore
end.
logger:add_primary_filter(halts, {Check, none}).

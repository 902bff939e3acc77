% Loads RabbitMQ's modules in one batch, which halves the CPU time of a start on Erlang 25. RabbitMQ itself loads
% them one by one, and the table of exports is copied for each.

% RabbitMQ starts further Erlang processes, which must not run this file.
os:unsetenv("ERL_AFLAGS").

Add = fun Add(App, Apps) ->
    case lists:member(App, Apps) of
        true ->
            Apps;
        false ->
            application:load(App),
            {ok, Needed} = application:get_key(App, applications),
            lists:foldl(Add, [App | Apps], Needed)
    end
end.
code:ensure_modules_loaded([
    Module
 || App <- Add(rabbit, []), {ok, Modules} <- [application:get_key(App, modules)], Module <- Modules
]).

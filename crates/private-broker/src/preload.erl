% Loads in batches the modules that RabbitMQ's start would load one by one, copying the table of exports for each. That
% halves the time of a start. Erlang evaluates this file before RabbitMQ boots, and ignores any error in it.
% The brokers of scripts/broker use it too.

% RabbitMQ starts further Erlang processes, which must not run this file.
os:unsetenv("ERL_AFLAGS").

% RabbitMQ would run the boot steps of any application that is loaded, so this only reads their files.
Read = fun(App) ->
    {ok, [{application, _, Keys}]} = file:consult(code:where_is_file(atom_to_list(App) ++ ".app")),
    maps:from_list(Keys)
end.
Add = fun
    Add(App, Apps) when is_map_key(App, Apps) -> Apps;
    Add(App, Apps) ->
        Keys = Read(App),
        lists:foldl(Add, Apps#{App => Keys}, maps:get(applications, Keys, []))
end.
Needed = Add(rabbit, #{}).
Own = maps:filter(fun(App, _) -> not lists:prefix(code:lib_dir(), code:lib_dir(App)) end, Needed).

% RabbitMQ 3 also scans Erlang's own libraries, and the first start of 4.2 all plugins.
Apps = case {maps:get(vsn, maps:get(rabbit, Needed)), filelib:wildcard("data/*")} of
    {"3." ++ _, _} -> maps:values(Needed);
    {"4.2." ++ _, []} ->
        Files = [File || Directory <- code:get_path(), File <- filelib:wildcard("rabbitmq_*.app", Directory)],
        maps:values(Own) ++ [Read(list_to_atom(filename:rootname(File))) || File <- Files];
    _ -> maps:values(Own)
end.

% Larger batches are hardly faster, and leave the process with twice the memory.
Load = fun
    Load([]) -> ok;
    Load(Modules) ->
        {Batch, Rest} = lists:split(min(100, length(Modules)), Modules),
        code:ensure_modules_loaded(Batch),
        Load(Rest)
end.
Load([Module || #{modules := Modules} <- Apps, Module <- Modules]).

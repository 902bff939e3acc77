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

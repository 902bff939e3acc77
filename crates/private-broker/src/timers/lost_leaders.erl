% Gives a leader to each quorum queue that RabbitMQ has forgotten after a kill or a power cut. 3.10 starts such a queue
% anew, without an election.
spawn(fun() ->
    Servers = [amqqueue:get_pid(Queue) || Queue <- rabbit_amqqueue:list(), amqqueue:get_type(Queue) =:= rabbit_quorum_queue],
    Second(),
    [catch ra:trigger_election(Server) || {Name, _} = Server <- Servers, ra_leaderboard:lookup_leader(Name) =:= undefined]
end).

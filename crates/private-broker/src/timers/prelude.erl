% `worker broker` joins the timers into timers.erl, puts their parameters in front, and rewrites that file at each start.
% The broker evaluates it once it has started. Each timer is a process of its own, so a timer that fails on a later
% RabbitMQ affects nothing else.

Second = fun() -> timer:sleep(1000) end.

% The private broker evaluates this file in its directory when it has started. `worker broker` rewrites it, and binds
% the variables above. Each timer is a process of its own, so one that fails on a later RabbitMQ affects nothing else.

Second = fun() -> timer:sleep(1000) end.

# A broker and three workers, for Docker Compose v2 and docker-compose from 1.28 on:
#
#   docker compose -f contrib/compose.yaml up -d
#   docker compose -f contrib/compose.yaml run --rm worker new_task 'A very hard task...'
#   docker compose -f contrib/compose.yaml logs -f worker
#   docker compose -f contrib/compose.yaml run --rm worker worker status
#   docker compose -f contrib/compose.yaml down        # with -v the queue goes, too
#
# Other tools send tasks from outside once `ports` below is no comment any more; then set
# BROKER_PASSWORD, too (letters and digits, for it is part of a URL).

services:
  broker:
    image: ${BROKER_IMAGE:-rabbitmq:4-management}
    # The data directory is named after the host.
    hostname: broker
    environment:
      RABBITMQ_DEFAULT_USER: ${BROKER_USER:-guest}
      RABBITMQ_DEFAULT_PASS: ${BROKER_PASSWORD:-guest}
    volumes:
      - broker-data:/var/lib/rabbitmq
    # ports:
    #   - 127.0.0.1:5672:5672
    healthcheck:
      # RabbitMQ opens its port when it is ready. Its own diagnostics start Erlang, and time out on a busy machine.
      test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/5672"]
      interval: 5s
      start_period: 10m
    restart: unless-stopped

  worker:
    image: ${WORKER_IMAGE:-work-queue}
    build: ..
    # Without a command, the workers only simulate work and mark every task as done. To run yours:
    # ["worker", "--timeout", "10m", "--", "COMMAND", "{}"]
    command: ["worker"]
    environment:
      AMQP_URL: amqp://${BROKER_USER:-guest}:${BROKER_PASSWORD:-guest}@broker:5672
    depends_on:
      broker:
        condition: service_healthy
    deploy:
      replicas: 3
    # A command that writes files needs volumes for them.
    read_only: true
    tmpfs: /tmp
    cap_drop: [ALL]
    security_opt: [no-new-privileges]
    # On `stop` and `down` the running tasks have this long to finish.
    stop_grace_period: 10m
    restart: unless-stopped

volumes:
  broker-data:

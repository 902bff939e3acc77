# new_task and worker in an image of our own:
#
#   docker build -t work-queue .
#   docker run --rm -e AMQP_URL=amqp://... work-queue new_task 'resize photo.jpg...'
#   docker run -e AMQP_URL=amqp://... work-queue worker -- COMMAND
#
# For COMMAND's programs make an image FROM this one that has them too; they often want a shell and
# the usual tools, so this is Debian's small image and not an empty one. It needs no write access
# (--read-only) but what COMMAND does. As the first process the worker reaps processes that commands
# leave behind. `docker stop -t 600` gives running tasks ten minutes to finish.
ARG BASE=debian:13-slim
# Debian 12 is chosen for its old libc: the binaries then also run on a BASE such as ubuntu:22.04.
ARG BUILDER=rust:1.100-slim-bookworm

# The image without the binaries; scripts/lib/image adds those it finds built.
FROM ${BASE} AS runtime
# A number, so that Kubernetes can see that it is not root (runAsNonRoot).
RUN groupadd --system --gid 10001 work-queue && \
    useradd --system --uid 10001 --gid 10001 --create-home --home-dir /var/lib/work-queue work-queue
USER 10001:10001
WORKDIR /var/lib/work-queue
STOPSIGNAL SIGTERM
# No ENTRYPOINT: the first word is the command, `worker` or `new_task`.
CMD ["worker"]

FROM ${BUILDER} AS build
WORKDIR /src
COPY . .
RUN cargo build --profile dist --locked --bins

FROM runtime
# Whom amqps:// trusts.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /src/target/dist/new_task /src/target/dist/worker /usr/local/bin/
# Fails the build if the libc of BASE is too old.
RUN worker --version && new_task --version

# Runs Ringslot in a container. Type this at the top of the source:
#
#     docker build -t ringslot -f deploy/Dockerfile .
#     docker run --name ringslot -d -p 127.0.0.1:6379:6379 ringslot
#     redis-cli ping
#
# Options come last: `docker run ... ringslot --requirepass SECRET`. They are added to the image's configuration,
# /etc/ringslot/ringslot.conf, which may be replaced by a file of your own (--volume) and is rewritten by CONFIG REWRITE.
#
# Docker's default seccomp profile refuses io_uring, so the node uses epoll. For io_uring, add
# `--security-opt seccomp=deploy/seccomp.json --ulimit memlock=-1`.

# An image of Debian 12, or of a newer system of its family.
ARG BASE=docker.io/library/debian:bookworm-slim
# An image that has the program at /source/target/release/ringslot. By default the first stage builds it.
ARG BUILT=builder

FROM docker.io/library/rust:1-slim-bookworm AS builder
RUN apt-get update && apt-get install -y --no-install-recommends build-essential git && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
RUN cargo build --release --locked --bin ringslot && strip --strip-debug target/release/ringslot

FROM ${BUILT} AS built

FROM ${BASE}
# The ids are fixed, because volumes outlive images.
RUN groupadd --system --gid 999 ringslot && useradd --system --uid 999 --gid 999 --home-dir /data ringslot \
    && install -d -o ringslot -g ringslot /data
COPY --from=built /source/target/release/ringslot /usr/local/bin/ringslot
COPY deploy/entrypoint.sh /usr/local/bin/ringslot-entrypoint
COPY config/ringslot.conf /etc/ringslot/ringslot.conf
# Clients never connect from the container's own loopback address, so protected mode would refuse all of them.
# `docker run --publish` and --requirepass decide who can connect.
RUN sed -i -e 's/^protected-mode yes$/protected-mode no/' -e 's|^dir \.$|dir /data|' /etc/ringslot/ringslot.conf \
    && grep -qx 'protected-mode no' /etc/ringslot/ringslot.conf && grep -qx 'dir /data' /etc/ringslot/ringslot.conf \
    && chown -R ringslot:ringslot /etc/ringslot && chmod 600 /etc/ringslot/ringslot.conf \
    && chmod 755 /usr/local/bin/ringslot-entrypoint
# Kubernetes can tell only from a number that the user is not root.
USER 999:999
WORKDIR /data
VOLUME /data
EXPOSE 6379 16379
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s CMD ["ringslot", "health", "--dir", "/data"]
ENTRYPOINT ["ringslot-entrypoint"]

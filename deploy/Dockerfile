# Runs Ringslot in a container. Type this at the top of the source:
#
#     docker build -t ringslot -f deploy/Dockerfile .
#     docker run --name ringslot -d -p 127.0.0.1:6379:6379 ringslot
#     redis-cli ping
#
# Options come last: `docker run ... ringslot --requirepass SECRET`. They are added to the image's configuration,
# /etc/ringslot/ringslot.conf, which may be replaced by a file of your own (--volume) and is rewritten by CONFIG REWRITE.
# The image also takes the commands of the images of Redis and Valkey, such as `redis-server --appendonly yes`:
# deploy/entrypoint.sh lists them.
#
# Docker's default seccomp profile refuses io_uring, so the node uses epoll. For io_uring, add
# `--security-opt seccomp=deploy/seccomp.json --ulimit memlock=-1`.

# An image of Debian 12, or of a newer system of its family.
ARG BASE=docker.io/library/debian:bookworm-slim
# An image that has the program at /source/target/release/ringslot, and its licence notices in /source/target/third-party.
# By default the first stage builds them.
ARG BUILT=builder

FROM docker.io/library/rust:1-slim-bookworm AS builder
RUN apt-get update && apt-get install -y --no-install-recommends build-essential && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
RUN cargo build --release --locked --bin ringslot && strip --strip-debug target/release/ringslot \
    && deploy/notices.sh target/third-party

FROM ${BUILT} AS built

FROM ${BASE}
# The ids are fixed, because volumes outlive images. The images of Redis and Valkey have the same ones, under their own names.
# A new volume gets the mode of /data, which lets any `--user` write to it.
RUN groupadd --system --gid 999 ringslot && useradd --system --uid 999 --gid 999 --home-dir /data ringslot \
    && for name in redis valkey; do \
        groupadd --system --non-unique --gid 999 $name \
        && useradd --system --non-unique --uid 999 --gid 999 --home-dir /data $name || exit; \
    done \
    && install -d -m 1777 -o ringslot -g ringslot /data
# redis-cli and redis-benchmark, in a version with the BSD license: Valkey's where the system has it, or else those of Redis
# up to 7.2. The package's checkers are copies of the whole server, and its directories are outside of the volume.
# rclone copies backups to S3 and the like, and needs the certificates of the public CAs for that.
RUN apt-get update \
    && if apt-cache show valkey-tools >/dev/null 2>&1; then from=valkey to=redis; else from=redis to=valkey; fi \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends $from-tools rclone ca-certificates \
    && { [ $from = valkey ] || dpkg --compare-versions "$(redis-cli --version | cut -d ' ' -f 2)" lt 7.3; } \
    && ln -s /usr/bin/$from-cli /usr/local/bin/$to-cli && ln -s /usr/bin/$from-benchmark /usr/local/bin/$to-benchmark \
    && rm -rf /usr/bin/$from-check-* /etc/$from /var/lib/$from /var/log/$from /var/lib/apt/lists/* /var/cache/apt/*.bin
COPY --from=built /source/target/release/ringslot /usr/local/bin/ringslot
COPY --from=built /source/target/third-party /usr/share/doc/ringslot/third-party
COPY LICENSE-APACHE LICENSE-MIT /usr/share/doc/ringslot/
COPY deploy/haproxy.cfg /usr/share/doc/ringslot/deploy/
COPY deploy/entrypoint.sh /usr/local/bin/ringslot-entrypoint
COPY config/ringslot.conf /etc/ringslot/ringslot.conf
# Clients never connect from the container's own loopback address, so protected mode would refuse all of them.
# `docker run --publish` and --requirepass decide who can connect.
RUN sed -i -e 's/^protected-mode yes$/protected-mode no/' -e 's|^dir \.$|dir /data|' /etc/ringslot/ringslot.conf \
    && grep -qx 'protected-mode no' /etc/ringslot/ringslot.conf && grep -qx 'dir /data' /etc/ringslot/ringslot.conf \
    && chown -R ringslot:ringslot /etc/ringslot && chmod 644 /etc/ringslot/ringslot.conf \
    && chmod 755 /usr/local/bin/ringslot-entrypoint && chmod -R a+rX /usr/share/doc/ringslot \
    && for name in redis-server valkey-server docker-entrypoint.sh; do ln -s ringslot-entrypoint /usr/local/bin/$name || exit; done
# Kubernetes can tell only from a number that the user is not root.
USER 999:999
WORKDIR /data
VOLUME /data
EXPOSE 6379 16379
# A node with another `dir` is found by the default port. One in /data that hangs uses up the time, so that no other node on
# the host's network answers for it.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s CMD ringslot health --dir /data --timeout 6 || ringslot health
ENTRYPOINT ["ringslot-entrypoint"]

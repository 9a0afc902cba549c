# Three containers behind one address, for programs that know no cluster. No failover loses an acknowledged write.
#
#     docker compose -f deploy/one-address.yaml up --build --wait
#     redis-cli set hello world
#
# To see a failover, stop the primary: docker compose -f deploy/one-address.yaml kill node1
#
# All use the host's network, and listen only on its loopback address. HAProxy has the port 6379.

x-node: &node
  image: ringslot
  # node1 builds the image for all, so Compose is not to look for it in a registry.
  pull_policy: never
  network_mode: host
  # What all nodes share. Each adds its ports.
  entrypoint: >-
    ringslot-entrypoint --bind 127.0.0.1 --cores 1 --repl-diskless-sync-delay 0 --appendonly yes --sync-commit yes
    --cluster-enabled yes --cluster-shards 1 --cluster-replicas 2 --cluster-node-timeout 5000
    --cluster-replica-validity-factor 0
    --cluster-join 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003
  # `up --wait` returns when all nodes are ready.
  healthcheck:
    test: [CMD, ringslot, health, --ready, --dir, /data]
    interval: 2s
    start_period: 60s
  restart: on-failure
  # A primary that is told to stop lets a replica take over first.
  stop_grace_period: 30s

services:
  node1:
    <<: *node
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    command: --port 7001 --plain-port 6381
    volumes: [node1:/data]
  node2:
    <<: *node
    command: --port 7002 --plain-port 6382
    volumes: [node2:/data]
  node3:
    <<: *node
    command: --port 7003 --plain-port 6383
    volumes: [node3:/data]
  balancer:
    image: haproxy:lts-alpine
    network_mode: host
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    restart: on-failure

volumes:
  node1:
  node2:
  node3:

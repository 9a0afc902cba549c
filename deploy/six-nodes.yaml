# A cluster of six containers on one Linux machine: three primaries, each with a replica. It forms by itself:
#
#     docker compose -f deploy/six-nodes.yaml up --build --wait
#     redis-cli -c -p 7001 set hello world
#
# To see a failover, stop a primary and look: docker compose -f deploy/six-nodes.yaml kill node1
#
# The nodes use the host's network, so that clients can reach the addresses that the nodes announce. They listen only on
# its loopback address.

x-node: &node
  image: ringslot
  # node1 builds the image for all, so Compose is not to look for it in a registry.
  pull_policy: never
  network_mode: host
  # What all nodes share. Each adds its port.
  entrypoint: >-
    ringslot-entrypoint --bind 127.0.0.1 --cores 1 --repl-diskless-sync-delay 0
    --cluster-enabled yes --cluster-shards 3 --cluster-replicas 1 --cluster-replica-validity-factor 0
    --cluster-join 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003 127.0.0.1:7004 127.0.0.1:7005 127.0.0.1:7006
  # `up --wait` returns when all nodes are ready.
  healthcheck:
    test: [CMD, ringslot, health, --ready, --dir, /data]
    interval: 2s
    start_period: 60s
  # Docker's default profile refuses io_uring, so the nodes use epoll. This line allows io_uring:
  # security_opt: ["seccomp=./seccomp.json"]
  restart: on-failure
  # A primary that is told to stop lets a replica take over first. That may take its shutdown-timeout of 10 seconds.
  # Then it writes its last snapshot, and meanwhile redirects its clients for 3 seconds.
  stop_grace_period: 30s

services:
  node1:
    <<: *node
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    command: --port 7001
    volumes: [node1:/data]
  node2:
    <<: *node
    command: --port 7002
    volumes: [node2:/data]
  node3:
    <<: *node
    command: --port 7003
    volumes: [node3:/data]
  node4:
    <<: *node
    command: --port 7004
    volumes: [node4:/data]
  node5:
    <<: *node
    command: --port 7005
    volumes: [node5:/data]
  node6:
    <<: *node
    command: --port 7006
    volumes: [node6:/data]

volumes:
  node1:
  node2:
  node3:
  node4:
  node5:
  node6:

# Services as people write them for the images of Redis and Valkey. replacement.py makes the files and directories.

x-redis: &redis
  image: ringslot
  pull_policy: never
  healthcheck: {test: [CMD, redis-cli, ping]}

services:
  no-command:
    <<: *redis
  append-only:
    <<: *redis
    command: redis-server --appendonly yes --requirepass secret
    healthcheck: {test: [CMD, redis-cli, -a, secret, --raw, incr, ping]}
  save-rule:
    <<: *redis
    command: redis-server --save 20 1 --loglevel warning
    user: redis
    healthcheck: {test: [CMD-SHELL, redis-cli ping | grep PONG]}
  only-options:
    <<: *redis
    command: --save ""
  own-name:
    <<: *redis
    command: ringslot --maxclients 77
  valkey:
    <<: *redis
    command: valkey-server
    environment: {VALKEY_EXTRA_FLAGS: --requirepass secret}
    healthcheck: {test: [CMD, valkey-cli, -a, secret, ping]}
  shell:
    <<: *redis
    command: sh -c 'redis-server --requirepass "$$PW"'
    environment: {PW: secret}
    healthcheck: {test: [CMD-SHELL, redis-cli -a "$$PW" ping | grep PONG]}
  own-entry-point:
    <<: *redis
    entrypoint: redis-server --maxclients 77
  mounted-file:
    <<: *redis
    command: redis-server /usr/local/etc/redis/redis.conf
    volumes: ["./short.conf:/usr/local/etc/redis/redis.conf:ro"]
  stock-file:
    <<: *redis
    command: redis-server /usr/local/etc/redis/redis.conf --bind 0.0.0.0 --requirepass secret
    volumes: ["./stock.conf:/usr/local/etc/redis/redis.conf:ro"]
  tls:
    <<: *redis
    command: redis-server --tls-port 6380 --tls-cert-file /tls/crt --tls-key-file /tls/key --tls-auth-clients no
    volumes: ["./tls:/tls:ro"]
    healthcheck: {test: [CMD, redis-cli, --tls, --cacert, /tls/crt, -p, "6380", ping]}
  read-only:
    <<: *redis
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges]
  # These two have the image's own health check.
  other-directory:
    image: ringslot
    pull_policy: never
    command: redis-server --dir /var/tmp
  other-port:
    image: ringslot
    pull_policy: never
    command: redis-server --port 7000

  user-anonymous:
    <<: *redis
    user: "1000"
  user-named:
    <<: *redis
    command: redis-server --appendonly yes
    user: "1000"
    volumes: [new:/data]
  user-as-in-docker:
    <<: *redis
    user: "1000"
    volumes: [./like-the-image:/data]
  user-directory:
    <<: *redis
    user: "1000:1000"
    volumes: [./of-1000:/data]
  left-volume:
    <<: *redis
    volumes: [left:/data]
  left-directory:
    <<: *redis
    volumes: [./of-999:/data]
  root-directory:
    <<: *redis
    command: redis-server /data/redis.conf --appendonly yes
    user: root
    cap_drop: [ALL]
    cap_add: [CHOWN, DAC_OVERRIDE, SETUID, SETGID]
    volumes: [./of-root:/data, "./short.conf:/data/redis.conf:ro"]

volumes:
  new:
  left: {external: true}

apiVersion: v2
name: ringslot
description: A Redis-compatible cluster that forms itself, without an operator
type: application
version: 0.10.0
appVersion: "0.10.0"
kubeVersion: ">=1.25.0-0"
keywords: [redis, cluster, cache, database]

apiVersion: v2
name: kvraft
description: A replicated key/value store with the Redis protocol
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.25.0-0"
keywords: [redis, raft, key-value]

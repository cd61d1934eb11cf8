apiVersion: v2
name: cairn
description: A Raft-replicated event store
type: application
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.28.0-0"

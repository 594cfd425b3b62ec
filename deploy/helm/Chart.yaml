apiVersion: v2
name: sidelog
description: A durable, replicated commit log, as a cluster of its own or as a sidecar beside your app
type: application
version: 0.11.0
appVersion: 0.11.0

# Three nodes on one machine, which are one cluster. In this folder:
#
#   docker compose up -d --wait
#   curl -d 'hello' localhost:8401/v1/stream/default
#   curl 'localhost:8402/v1/stream/default?offset=-1'
#
# Whoever is in the network of this file may read and write every log, and so may this machine. Apps are given
# SIDELOG_TO=sidelog-1:8400,sidelog-2:8400,sidelog-3:8400.
name: sidelog

x-node: &node
  # The service `secret` builds it. Several builds of one tag would collide.
  image: sidelog
  pull_policy: never
  depends_on: { secret: { condition: service_completed_successfully } }
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges:true]
  # It hands over its logs, then stops.
  stop_grace_period: 15s
  ulimits: { nofile: 16384 }

x-settings: &settings
  SIDELOG_LISTEN: 0.0.0.0:8400
  SIDELOG_JOIN: sidelog-1:8400,sidelog-2:8400,sidelog-3:8400
  SIDELOG_BOOTSTRAP_EXPECT: 3
  SIDELOG_CLUSTER_SECRET_FILE: /secret/cluster
  # Not for a network that others listen to: docs/operating/security.md has certificates for the place of these two.
  SIDELOG_ALLOW_PLAINTEXT: "true"
  SIDELOG_ALLOW_ANONYMOUS: "true"

services:
  sidelog-1:
    <<: *node
    environment: { <<: *settings, SIDELOG_NODE_NAME: n1, SIDELOG_ADVERTISE: "sidelog-1:8400" }
    ports: ["127.0.0.1:8401:8400"]
    volumes: [data-1:/data, secret:/secret:ro]
  sidelog-2:
    <<: *node
    environment: { <<: *settings, SIDELOG_NODE_NAME: n2, SIDELOG_ADVERTISE: "sidelog-2:8400" }
    ports: ["127.0.0.1:8402:8400"]
    volumes: [data-2:/data, secret:/secret:ro]
  sidelog-3:
    <<: *node
    environment: { <<: *settings, SIDELOG_NODE_NAME: n3, SIDELOG_ADVERTISE: "sidelog-3:8400" }
    ports: ["127.0.0.1:8403:8400"]
    volumes: [data-3:/data, secret:/secret:ro]

  # Builds the image, and makes the secret by which the nodes know each other, once.
  secret:
    image: sidelog
    pull_policy: build
    build: { context: ../.., dockerfile: deploy/docker/Dockerfile }
    user: root
    entrypoint: [sh, -c, "[ -s /secret/cluster ] || head -c 32 /dev/urandom | base64 > /secret/cluster"]
    volumes: [secret:/secret]

volumes:
  data-1:
  data-2:
  data-3:
  secret:

# A cluster of three nodes on one machine. In this directory:
#
#   docker compose up -d --wait
#   curl localhost:8401/v1/logs/default/records -d '{"value":"hello"}'
#   curl 'localhost:8402/v1/logs/default/records?from=earliest&wait=10s'
#
# Every container on this file's network, and every process on this machine, can read and write every log.
# To use TLS instead, see docs/operating/security.md.
# Give apps SIDELOG_TO=sidelog-1:8400,sidelog-2:8400,sidelog-3:8400.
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
  # A node transfers leadership before it stops.
  stop_grace_period: 15s
  ulimits: { nofile: 16384 }

x-settings: &settings
  SIDELOG_JOIN: sidelog-1:8400,sidelog-2:8400,sidelog-3:8400
  SIDELOG_BOOTSTRAP_EXPECT: 3
  SIDELOG_CLUSTER_SECRET_FILE: /secret/cluster

services:
  sidelog-1:
    <<: *node
    environment: { <<: *settings, SIDELOG_NODE_NAME: n1, SIDELOG_PRIVATE_NETWORK: sidelog-1 }
    ports: ["127.0.0.1:8401:8400"]
    volumes: [data-1:/data, secret:/secret:ro]
  sidelog-2:
    <<: *node
    environment: { <<: *settings, SIDELOG_NODE_NAME: n2, SIDELOG_PRIVATE_NETWORK: sidelog-2 }
    ports: ["127.0.0.1:8402:8400"]
    volumes: [data-2:/data, secret:/secret:ro]
  sidelog-3:
    <<: *node
    environment: { <<: *settings, SIDELOG_NODE_NAME: n3, SIDELOG_PRIVATE_NETWORK: sidelog-3 }
    ports: ["127.0.0.1:8403:8400"]
    volumes: [data-3:/data, secret:/secret:ro]

  # Builds the image, and creates the cluster secret at the first startup.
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

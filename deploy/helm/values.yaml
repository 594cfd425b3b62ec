image:
  # Where you have pushed what deploy/docker/Dockerfile builds.
  repository: sidelog
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# 1, 3 or 5. It may be raised at any time. Before it is lowered, see README.md.
replicas: 3

rollout:
  # After an upgrade a job replaces the pods, each only while all others are ready.
  # It has a role for these pods alone. Without it they stay as they are until you delete them, one at a time.
  enabled: true

# Who may do what; all else is denied. Each client gets a secret with its certificate.
#   orders-api: { produce: ["orders*"] }
#   billing: { consume: ["orders*", "refunds"] }
clients: {}

# With containers here, sidelog is their native sidecar (Kubernetes 1.29): it is ready before they start, and stops after them.
# They reach it at 127.0.0.1:8400 without a certificate, and have these rights.
app:
  containers: []
  volumes: []
  rights: { produce: ["*"], consume: ["*"] }

tls:
  # A secret with tls.crt, tls.key and ca.crt, as cert-manager makes it. Without it the chart makes an authority and all certificates.
  existingSecret: ""
  # How long the chart's certificates hold. Each `helm upgrade` renews them.
  validDays: 365

clusterSecret:
  # A secret whose key `secret` has 32 random characters or more. Who knows it is taken for a node. Without it the chart makes one.
  existingSecret: ""

# A service for each pod, for clients outside of Kubernetes.
external:
  enabled: false
  type: LoadBalancer
  # The names or IP addresses that these clients dial. They go into the certificate.
  hosts: []
  annotations: {}
  loadBalancerSourceRanges: []

# Port 9400 with /metrics, in plaintext for whoever reaches a pod. It shows the names of logs and readers, and no record.
metrics:
  enabled: false

# Logs that are delivered elsewhere, with the keys of docs/guides/forwarding.md. `secret` names a secret of yours,
# and a file's path that is not absolute is a key of it. The rest lies in a ConfigMap, so keep passwords out of `url`.
#   otel: { url: "https://otlp.example", secret: otlp, headersFile: headers }
#   orders: { url: "sidelog://hub.example:8400/orders", secret: hub-client, tlsDir: "." }
forwards: {}

# Further settings, by their keys in the file (docs/operating/settings.md).
settings:
  shutdownGrace: 10s

# One node without a volume, as a Deployment: its data is kept in a bucket (docs/operating/bucket.md). Needs `replicas: 1`.
bucket:
  # s3://BUCKET/PREFIX
  url: ""
  # `disk` acknowledges before the bucket has a record, and loses about a second with its pod.
  ack: bucket
  # A secret of yours with the AWS_ variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, AWS_ENDPOINT_URL.
  existingSecret: ""
  # Or an account of yours that has a role, as with EKS.
  serviceAccountName: ""

storage:
  # With a bucket: the limit of the pod's own disk, which must hold all logs.
  size: 10Gi
  # Default: that of the cluster.
  className: ""

resources:
  requests: { cpu: 100m, memory: 256Mi }

clusterDomain: cluster.local
# For the app, and after it for sidelog's shutdownGrace.
terminationGracePeriodSeconds: 30
podAnnotations: {}
nodeSelector: {}
tolerations: []
# Default: each pod on another host, where there are enough.
affinity: {}

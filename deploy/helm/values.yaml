image:
  # Where you have pushed what deploy/docker/Dockerfile builds.
  repository: sidelog
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# 1, 3 or 5, or any number for a pool. You can raise it at any time. Before you lower it, see README.md.
replicas: 3

# Stops all servers at once. The pods keep their volumes, for a restore or a recovery (docs/emergencies/kubernetes.md).
maintenance: false

rollout:
  # After an upgrade a job replaces the pods, each only while all others are ready.
  # It has a role for these pods alone. Without it they stay as they are until you delete them, one at a time.
  enabled: true
  resources:
    requests: { cpu: 10m, memory: 64Mi }
    limits: { memory: 256Mi }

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

# Serves Kafka's clients on port 8400 with --kafka, so that every pod is a broker (docs/guides/kafka.md).
kafka:
  enabled: false
  # HOST:PORT at which these clients reach a pod, where $(POD) is its name. Default: its DNS name inside Kubernetes.
  advertise: ""

# Port 9400 with /metrics, in plaintext for whoever reaches a pod. It shows the names of logs and readers, and no record.
metrics:
  enabled: false

# Port 8401 and a service for signed links (docs/reference/streams.md#signed-links). Route /v1/link/ of your ingress to that service.
links:
  # Your secret whose key `secrets` has lines like "SECRET LOG". sidelog reloads it without a restart.
  existingSecret: ""

# Logs that are delivered elsewhere, with the keys of docs/reference/forwards.md. `secret` names a secret of yours,
# and a file's path that is not absolute is a key of it. The rest lies in a ConfigMap, so keep passwords out of `url`.
#   otel: { url: "https://otlp.example", secret: otlp, headersFile: headers }
#   orders: { url: "sidelog://hub.example:8400/orders", secret: hub-client, tlsDir: "." }
forwards: {}

# Read-only copies of logs on another sidelog, with the keys of docs/reference/mirrors.md, and `secret` as above.
#   prices: { url: "sidelog://hub.example:8400/prices", secret: hub-client, tlsDir: "." }
mirrors: {}

# Further settings, by their keys in the file (docs/reference/generated/settings.md).
settings:
  shutdownGrace: 10s

# A Deployment without volumes, which keeps its data in a bucket (docs/operating/bucket.md).
bucket:
  # s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX. Without `pool`, it needs `replicas: 1`.
  url: ""
  # Runs any number of pods that only deliver `forwards`, and that adopt each other's backlogs.
  pool: false
  # `disk` acknowledges a record before the bucket has it. A lost pod then loses about a second of records.
  ack: bucket
  # Your secret with the store's variables, such as AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION.
  existingSecret: ""
  # The same as serviceAccount.name, which takes precedence.
  serviceAccountName: ""

storage:
  # To change the size of existing volumes, see README.md.
  # With a bucket: the limit of the pod's own disk, which must hold all logs.
  size: 10Gi
  # Default: that of the cluster.
  className: ""

# For the container `sidelog`. The rollout job has rollout.resources, and your app's containers have their own.
resources:
  requests: { cpu: 100m, memory: 256Mi }

# The account of sidelog's pods. Without `create` or `name`, they use the namespace's default account.
serviceAccount:
  create: false
  # With `create`, the default is the name of the release's other objects.
  name: ""
  # For a cloud role, such as eks.amazonaws.com/role-arn. They need `create`.
  annotations: {}
  # sidelog does not use the Kubernetes API. Set this if an app in the same pod does.
  automountToken: false

# Further variables of the container `sidelog`, in the syntax of Kubernetes.
env: []
envFrom: []

# Labels for every object and pod, and further labels for sidelog's pods only.
commonLabels: {}
podLabels: {}

# The chart adds the keys that the "restricted" Pod Security Standard requires, unless you set them here.
# If the platform assigns the ids, as OpenShift does, set these three values to null.
podSecurityContext:
  fsGroup: 1000
securityContext:
  runAsUser: 1000
  runAsGroup: 1000

clusterDomain: cluster.local
# For the app, and after it for sidelog's shutdownGrace.
terminationGracePeriodSeconds: 30
podAnnotations: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
# Default: each pod on another host, where there are enough.
affinity: {}

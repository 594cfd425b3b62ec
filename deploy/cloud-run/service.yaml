# An app with a sidelog sidecar on Cloud Run, with its logs in a bucket. See docs/operating/deploying.md.
# This file matches the schema of Cloud Run's API, but it has not been run on Cloud Run.
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: shop
spec:
  template:
    metadata:
      annotations:
        # Only one node can use a prefix, and it must run between requests for its uploads, delayed jobs and crons.
        autoscaling.knative.dev/minScale: "1"
        autoscaling.knative.dev/maxScale: "1"
        run.googleapis.com/cpu-throttling: "false"
        # The second generation runs Linux, instead of emulating its system calls.
        run.googleapis.com/execution-environment: gen2
        # The app starts after the sidecar has passed its startup probe.
        run.googleapis.com/container-dependencies: '{"app":["sidelog"]}'
    spec:
      # This account needs roles/storage.objectUser on the bucket.
      serviceAccountName: shop@PROJECT.iam.gserviceaccount.com
      containers:
        # Cloud Run sends requests to the only container that declares a port.
        - name: app
          image: europe-west1-docker.pkg.dev/PROJECT/images/shop
          ports:
            - containerPort: 8080
          env:
            - { name: SIDELOG_TO, value: "127.0.0.1:8400" }
          resources:
            limits: { cpu: "1", memory: 512Mi }
        - name: sidelog
          image: europe-west1-docker.pkg.dev/PROJECT/images/sidelog
          env:
            - { name: SIDELOG_BUCKET, value: "gs://acme/shop" }
            - { name: GCE_METADATA_HOST, value: metadata.google.internal }
            # Cloud Run has no exec probes. This port serves only probes and metrics; clients use loopback.
            - { name: SIDELOG_METRICS_LISTEN, value: "0.0.0.0:9400" }
            # The file system is in memory, so the logs must fit into the rest of the container's limit.
            - { name: SIDELOG_MEMORY_BUDGET, value: 256MiB }
          resources:
            limits: { cpu: "1", memory: 1Gi }
          # The download of the logs may take 240 s, which is the most that Cloud Run allows.
          startupProbe:
            httpGet: { path: /readyz, port: 9400 }
            periodSeconds: 2
            timeoutSeconds: 1
            failureThreshold: 120
          # A standby passes this probe. If it were restarted, it would take the bucket from the new revision.
          livenessProbe:
            httpGet: { path: /livez, port: 9400 }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
  traffic:
    - { latestRevision: true, percent: 100 }

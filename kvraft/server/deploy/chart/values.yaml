# docs/operate/CONTAINERS.md explains this chart.

image:
  # The registry to which you have pushed the image, with its path if it has one.
  registry: ""
  repository: kvraft
  # By default, the appVersion of the chart.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# From 3 to 7 servers. An even number survives no more failures than the odd number below it.
replicas: 3

# Only the first installation creates an empty cluster. With this, even that waits for a restore.
# neverEmpty: true

# Options of `kvraft serve`, such as `plain-clients: true` or `master-names: [jobs]`.
# If pods have only IPv6, add `listen: "[::]:7001"` and `metrics: "[::]:9001"`.
options:
  max-data: 512MB
  # A server that is cut off from the majority must disconnect its clients: the Service doesn't.
  disconnect-when-cut-off: true
  sentinel-port: 26379
  # For applications that can't send their password to Sentinels.
  sentinel-without-login: false

# A Secret with the password and the certificates. Without one, the chart makes them at the first
# install. Tools that render the chart without the cluster, such as Argo CD, need a Secret.
existingSecret: ""
# For the certificate that the chart makes: the DNS domain of Kubernetes, and further host names.
clusterDomain: cluster.local
extraHosts: []

# The Service for clients.
service:
  type: ClusterIP
  labels: {}
  annotations: {}

# The volume of each server. docs/operate/CAPACITY.md says how much space it needs.
storage:
  size: 8Gi
  className: ""

# Without requests.memory, a server requests what the memory rule gives for max-data and log-limit.
# If you set limits.memory, allow that much, plus room for large commands. See "Memory" and
# "Large commands" in docs/operate/CAPACITY.md.
resources:
  requests:
    cpu: 100m

# "required" leaves a server pending rather than putting two on one node.
antiAffinity: preferred
nodeSelector: {}
tolerations: []
podAnnotations: {}
podLabels: {}
priorityClassName: ""

# On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

backups:
  enabled: true
  schedule: "0 3 * * *"
  keep: 7
  # The volume needs room for one backup more than `keep`, and for the extra backups that are kept
  # when a database shrinks: see docs/operate/BACKUPS.md.
  storage:
    size: 10Gi
    className: ""
  # Each backup is loaded to verify it. Without requests.memory, the job requests 1.5 times
  # max-data, plus 32Mi. The limits also apply to the pod that keeps the volume mounted.
  resources:
    requests:
      cpu: 100m
  # A container that runs after each good backup, such as rclone. It has the backups at
  # /var/backups/kvraft, and needs no name.
  upload: {}

monitoring:
  # A ServiceMonitor and a PrometheusRule, which need the Prometheus Operator, and a ConfigMap with
  # the dashboard for Grafana's sidecar.
  enabled: false
  # The labels by which your Prometheus selects these, such as `release: prometheus`.
  labels: {}

# docs/KUBERNETES.md explains how to use these values.

# Required: the application's image, its whole command, and the TCP port that it
# listens on. The command replaces the image's ENTRYPOINT and CMD.
image: ""
command: []
port: 0
# The directory of the application's databases. The pod's volume is mounted there.
dataDir: /var/lib/marmot/databases
# The user and group id of the application and the node. It cannot be 0.
user: 1000
# The number of pods: 0, or 3 to 9.
replicas: 3

# To run one instance at a time, name its main database, relative to dataDir.
singleton: ""
# In a rollout, an old pod takes over again if the new singleton has not opened
# its port after about this long. Raise it before a long migration.
startSeconds: 120
# Directories whose other files follow the singleton, and patterns to leave out.
files: []
filesExclude: []

# The application's variables, as NAME: value.
env: {}
# A new pod gets requests once its port has answered one GET / with any status.
# Set this to false if the port does not speak plain HTTP; an open port then suffices.
http: true
# If you set a path, it must keep answering with success instead. A singleton cannot have a path.
readinessPath: ""
# These have the same meaning as in a container. They apply to the application.
envFrom: []
resources: {}
volumeMounts: []
# These have the same meaning as in a pod.
imagePullSecrets: []
nodeSelector: {}
tolerations: []
volumes: []
# Annotations of the pods' ServiceAccount, such as a cloud role for the archive.
serviceAccountAnnotations: {}
# No two pods run on workers with the same value of this label. To try the chart
# on a single worker, set it to "".
topologyKey: kubernetes.io/hostname

marmot:
  # Required: the image from `make image`, in your registry.
  image: ""
  # More flags for the node, such as -saved-keep=30d.
  flags: []
  resources: {}
  # A Secret whose key "secret" has the output of `marmot secret`. By default,
  # the chart creates one. Set this if you deploy the output of `helm template`.
  existingSecret: ""
  # The headless Service that names the nodes; RELEASE-marmot by default.
  # Kubernetes does not allow a change after the installation.
  serviceName: ""

# The volume of each pod. Kubernetes does not allow a change after the installation.
storage:
  size: 10Gi
  className: ""

# The application's Service, which has the name of the release.
service:
  type: ClusterIP
  port: 80

archive:
  # s3://BUCKET/PREFIX. A cluster with empty volumes restores its databases from here.
  url: ""
  # A Secret with AWS_ACCESS_KEY_ID and the other S3 variables as its keys.
  existingSecret: ""

networkPolicy:
  enabled: true
  # The peers that may read /health and /metrics on port 6011.
  monitoringFrom:
  - namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: monitoring}

prometheus:
  # Create a ServiceMonitor and a PrometheusRule for the Prometheus Operator.
  enabled: false
  # The labels by which your Prometheus selects them.
  labels: {}

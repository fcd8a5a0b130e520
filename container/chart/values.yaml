# docs/guides/KUBERNETES.md explains how to use these values.

# Required: the application's image, its whole command, and the TCP port that it
# listens on. The command replaces the image's ENTRYPOINT and CMD.
image: ""
command: []
port: 0
# The directory of the application's databases. The pod's volume is mounted there.
dataDir: /var/lib/marmot/databases
# The user and group id of the application and the node. It cannot be 0.
user: 1000
# Start the application as root, for an entrypoint that runs chown and then changes
# to `user`. The pods then meet the Pod Security Standard "baseline", not "restricted".
startAsRoot: false
# The number of pods: 0, or 3 to 9.
replicas: 3
# Stop the application, its initContainers and its extraContainers, and keep the nodes running.
stopped: false

# To run one instance at a time, name its main database, relative to dataDir.
singleton: ""
# How long the application may take to start. Raise it before a long migration. After
# about this time, an old pod takes over again from a new singleton, and any other
# application that has a livenessProbe is restarted.
startSeconds: 120
# Directories whose other files follow the singleton, and patterns to leave out.
files: []
filesExclude: []
# How long a commit waits for those files, such as 500ms or 0s. The default is 2s.
filesWait: ""

# The application's variables, as NAME: value or NAME: {valueFrom: ...}, or as a container's list.
env:
# A new pod gets requests once its port has answered one GET / with any status.
# Set this to false if the port does not speak plain HTTP; an open port then suffices.
http: true
# If you set a path, it must keep answering with success instead.
readinessPath: ""
# Probes as in a container. The port defaults to the application's. A livenessProbe
# fails after 30 s by default, and is also the default for the other two.
# A singleton has one check with fixed times: the request of its livenessProbe, or else
# of its readinessProbe or readinessPath. That must be httpGet or tcpSocket.
livenessProbe: {}
readinessProbe: {}
startupProbe: {}
# These have the same meaning as in a container. They apply to the application.
args: []
envFrom: []
imagePullPolicy: ""
lifecycle: {}
resources: {}
volumeMounts: []
workingDir: ""
# These change the "restricted" defaults of the application and the pod; null removes a field.
securityContext: {}
podSecurityContext: {}

# More containers in each pod. The initContainers start when the node has all databases.
# The image defaults to the application's. A container with that image also gets its env,
# envFrom, imagePullPolicy, securityContext, volumeMounts and workingDir. There are two more fields:
#   databases: mount the databases, and run the command under marmot-run. This is the
#     default for a container that has a command or the application's image.
#   singleton: true runs the command in one pod at a time, which need not be the application's.
initContainers: []
extraContainers: []

# These have the same meaning as in a pod.
affinity: {}
automountServiceAccountToken: false
dnsConfig: {}
hostAliases: []
imagePullSecrets: []
nodeSelector: {}
priorityClassName: ""
runtimeClassName: ""
schedulerName: ""
terminationGracePeriodSeconds: 100
tolerations: []
volumes: []
# The labelSelector of a constraint defaults to these pods.
topologySpreadConstraints: []
# No two pods run on workers with the same value of this label. To try the chart
# on a single worker, set it to "".
topologyKey: kubernetes.io/hostname
# An existing ServiceAccount for the pods. By default, the chart creates one.
serviceAccountName: ""
# Annotations of the account that the chart creates, such as a cloud role for the archive.
serviceAccountAnnotations: {}

# The name of the StatefulSet and its Service. The default is RELEASE, or RELEASE-ALIAS
# under an alias in an umbrella chart. It cannot change after the installation.
fullnameOverride: ""
# The labels that select the pods: standard (app.kubernetes.io/name and instance), or
# legacy (app), as up to version 1.0.0. They cannot change after the installation.
# Helm looks them up, and gives a new release the standard ones. `helm template` cannot
# look them up, and assumes legacy.
selector: ""
# Labels and annotations of all objects, of the pods, and of the StatefulSet.
commonLabels: {}
commonAnnotations: {}
podLabels: {}
podAnnotations: {}
statefulSetAnnotations: {}
# More objects to install with the release.
extraObjects: []

marmot:
  # Required: the image from `make image`, in your registry.
  image: ""
  # More flags for the node, such as -saved-keep=30d. For a singleton with
  # extraContainers, -read-your-writes defaults to always.
  flags: []
  # These apply to the node's container. env has the same forms as above.
  env:
  resources: {}
  volumeMounts: []
  # These apply to all containers with Marmot's image.
  imagePullPolicy: ""
  securityContext: {}
  # A Secret whose key "secret" has the output of `marmot secret`. By default,
  # the chart creates one. Under `helm template`, Kubernetes generates it instead, as
  # the token of a ServiceAccount without permissions.
  existingSecret: ""
  # The headless Service that names the nodes; RELEASE-marmot by default.
  # Kubernetes does not allow a change after the installation.
  serviceName: ""

storage:
  # The volume of each pod. Kubernetes does not allow a change after the installation.
  size: 10Gi
  # "" is the default class, and "-" selects volumes without a class.
  className: ""
  labels: {}
  annotations: {}
  # A claim with the data of an existing application. The application waits until you
  # have copied that data to the pods' own volumes, and never uses the claim itself.
  existingClaim: ""

# The application's Service. It also takes nodePort, clusterIP, externalIPs,
# externalTrafficPolicy, internalTrafficPolicy, ipFamilies, ipFamilyPolicy, loadBalancerClass,
# loadBalancerIP, loadBalancerSourceRanges, sessionAffinity and trafficDistribution.
service:
  type: ClusterIP
  port: 80
  labels: {}
  annotations: {}
  # More ports, as in a Service. These are not forwarded to the active pod of a singleton.
  extraPorts: []

ingress:
  enabled: false
  className: ""
  labels: {}
  annotations: {}
  # Each item is a host name, or {host: NAME, paths: [{path: /, pathType: Prefix}]}.
  hosts: []
  # As in an Ingress.
  tls: []

archive:
  # s3://BUCKET/PREFIX. A cluster with empty volumes restores its databases from here.
  # A new release waits until `marmot create-archive URL` has run once.
  url: ""
  # A Secret with AWS_ACCESS_KEY_ID and the other S3 variables as its keys.
  existingSecret: ""

networkPolicy:
  enabled: true
  # The peers that may read /health and /metrics on port 6011.
  monitoringFrom:
  - namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: monitoring}
  # More rules, as in a NetworkPolicy.
  extraIngress: []

prometheus:
  # Create a ServiceMonitor and a PrometheusRule for the Prometheus Operator.
  enabled: false
  # The labels by which your Prometheus selects them.
  labels: {}

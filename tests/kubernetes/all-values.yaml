# The values that the chart passes through, for check-chart and test_objects.py.
image: shop
command: [shop]
args: [--port, 8000]
port: 8000
dataDir: /data
user: 1000660000
selector: standard
imagePullPolicy: Always
workingDir: /srv
env:
  LIMIT: 12345678901
  KEY: {valueFrom: {secretKeyRef: {name: keys, key: key}}}
livenessProbe: {httpGet: {path: /alive}, periodSeconds: 7}
readinessProbe: {exec: {command: [ready]}}
lifecycle: {postStart: {exec: {command: [warm]}}}
securityContext: {readOnlyRootFilesystem: true, capabilities: {add: [NET_BIND_SERVICE]}}
podSecurityContext: {fsGroup: null, supplementalGroups: [4242]}
initContainers:
- {name: migrate, singleton: true, command: [migrate], env: [{name: LIMIT, value: "2"}]}
extraContainers:
- {name: worker, command: [work], env: {QUEUE: mail}, securityContext: {readOnlyRootFilesystem: false}}
- {name: proxy, image: proxy, args: [--quiet], ports: [{name: admin, containerPort: 9000}]}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
    - {topologyKey: rack, labelSelector: {matchLabels: {role: batch}}}
topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]
dnsConfig: {options: [{name: ndots, value: "2"}]}
hostAliases: [{ip: 192.0.2.1, hostnames: [mail]}]
priorityClassName: important
terminationGracePeriodSeconds: 200
serviceAccountName: existing
commonLabels: {team: sales}
commonAnnotations: {owner: sales}
podLabels: {tier: web}
podAnnotations: {scrape: "true"}
statefulSetAnnotations: {reload: "true"}
extraObjects: [{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}}]
storage: {existingClaim: old, labels: {backup: daily}}
service:
  type: NodePort
  nodePort: 30080
  externalTrafficPolicy: Local
  annotations: {internal: "true"}
  extraPorts: [{name: admin, port: 90, targetPort: admin}]
ingress:
  enabled: true
  className: public
  hosts: [shop.example.com, {host: api.example.com, paths: [{path: /api}]}]
  tls: [{secretName: certificate, hosts: [shop.example.com]}]
networkPolicy: {extraIngress: [{ports: [{port: 9100}]}]}
marmot:
  image: marmot
  existingSecret: marmot
  imagePullPolicy: Never
  env: {AWS_REGION: eu-west-1}

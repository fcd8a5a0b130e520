# Three pods, each with a Marmot node and an unchanged application image.
# It needs Kubernetes 1.29 or later. docs/KUBERNETES.md explains it.
apiVersion: v1
kind: Service
metadata:
  name: marmot
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # Nodes must find each other to become ready.
  selector: {app: shop}
  ports: [{name: marmot, port: 8610}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: shop}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop
spec:
  serviceName: marmot
  replicas: 3
  podManagementPolicy: Parallel  # No pod is ready before all three have started.
  selector: {matchLabels: {app: shop}}
  template:
    metadata:
      labels: {app: shop}
    spec:
      securityContext:
        fsGroup: 999  # The node and the application share this group.
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        runAsUser: 999  # A container may choose another user.
        runAsGroup: 999
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector: {matchLabels: {app: shop}}
            topologyKey: kubernetes.io/hostname
      initContainers:
      - name: launcher
        image: marmot
        command: [install-launcher, /marmot]
        securityContext: &restricted
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          readOnlyRootFilesystem: true
        volumeMounts:
        - {name: launcher, mountPath: /marmot}
      - name: marmot
        image: marmot
        restartPolicy: Always  # A sidecar starts first and stops last.
        command:
        - marmot
        - -peers=_marmot._tcp.marmot
        - -bind=0.0.0.0:8610
        - -bind-monitor=0.0.0.0:6011
        - -secret-file=/etc/marmot/cluster/secret
        - -db-dir=/var/lib/marmot/databases
        - -file-changes=explicit
        - -raft-path=/var/lib/marmot/raft
        securityContext: *restricted
        ports:
        - {name: marmot, containerPort: 8610}
        - {name: monitor, containerPort: 6011}
        startupProbe:  # The node votes and has all databases.
          httpGet: {path: /health, port: 6011}
          periodSeconds: 2
          failureThreshold: 43200  # The first copy can take hours.
        readinessProbe:  # The application can read.
          httpGet: {path: "/health?check=reads", port: 6011}
          periodSeconds: 5
        volumeMounts:
        - {name: data, mountPath: /var/lib/marmot}
        - {name: secret, mountPath: /etc/marmot/cluster, readOnly: true}
        - {name: tmp, mountPath: /tmp}
      containers:
      - name: shop
        image: shop  # It opens /var/lib/marmot/databases/shop.db.
        command: [/marmot/bin/marmot-run, --, shop]  # Your command follows "--".
        securityContext:
          runAsUser: 1000
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: data, mountPath: /var/lib/marmot}
        - {name: launcher, mountPath: /marmot, readOnly: true}
      volumes:
      - {name: launcher, emptyDir: {}}
      - {name: tmp, emptyDir: {}}
      - {name: secret, secret: {secretName: marmot, defaultMode: 0440}}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 10Gi}}

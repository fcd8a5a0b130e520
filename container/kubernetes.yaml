# scripts/manifest generates this file from container/chart.
# Replace the images "marmot" and "shop", the command "shop" and the port 8000.
# It keeps the label app=shop of earlier versions, which no other Service may select.
# docs/guides/KUBERNETES.md has the steps.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: shop-marmot
  labels:
    app: shop
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: marmot
spec:
  podSelector: {matchLabels: {"app":"shop"}}
  policyTypes: [Ingress]
  ingress:
  - ports:
    - port: app
  - from: [{podSelector: {matchLabels: {"app":"shop"}}}]
  - ports: [{port: 6011}]
    from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
  labels:
    app: shop
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: marmot
spec:
  maxUnavailable: 1
  selector: {matchLabels: {"app":"shop"}}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop-marmot
  labels:
    app: shop
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: marmot
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: shop-marmot
  labels:
    app: shop
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: marmot
rules:  # The scaler reads the replica count.
- apiGroups: [apps]
  resources: [statefulsets/scale]
  resourceNames: [shop]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: shop-marmot
  labels:
    app: shop
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: marmot
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: shop-marmot}
subjects: [{kind: ServiceAccount, name: shop-marmot}]
---
apiVersion: v1
kind: Service
metadata:
  name: shop
  labels:
    app: shop
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: marmot
spec:
  type: ClusterIP
  selector: {"app":"shop"}
  ports:
  - name: app
    port: 80
    targetPort: app
---
apiVersion: v1
kind: Service
metadata:
  name: marmot
  labels:
    app: shop
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: marmot
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # Nodes must find each other to become ready.
  selector: {"app":"shop"}
  ports:
  - {name: marmot, port: 8610}
  - {name: monitor, port: 6011}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop
  labels:
    app: shop
    app.kubernetes.io/instance: shop
    app.kubernetes.io/name: marmot
spec:
  serviceName: marmot
  replicas: 3
  podManagementPolicy: Parallel  # No pod is ready before a majority has started.
  selector: {matchLabels: {"app":"shop"}}
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: shop
      labels:
        app: shop
        app.kubernetes.io/instance: shop
        app.kubernetes.io/name: marmot
    spec:
      serviceAccountName: shop-marmot
      automountServiceAccountToken: false  # The scaler has its own token.
      enableServiceLinks: false  # Applications can mistake them for settings.
      terminationGracePeriodSeconds: 100  # The containers stop one after another.
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app: shop
            topologyKey: kubernetes.io/hostname
      initContainers:
      - name: launcher
        image: marmot
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        resources:
          requests: {cpu: 5m, memory: 16Mi}
          limits: {cpu: 500m, memory: 64Mi}
        workingDir: /var/lib/marmot
        command:
        - sh
        - -c
        - |
          #!/bin/sh
          # Installs marmot-run and BusyBox, and creates the volume's directories that the arguments name.
          # If the kubelet created them, they would belong to root.
          set -eu
          
          if [ ! -d raft ] && [ ! -e databases/.marmot-claim ]; then
              # The application sees only those directories, so it would start without this data.
              # shellcheck disable=SC2010 # The names are only printed.
              foreign=$(ls -A | grep -vxE 'databases|files|revision|lost\+found|\.snapshot|\.trashcan|\.zfs' | head -n 5)
              if [ -n "$foreign" ]; then
                  echo "this pod's volume has data that the application would not see: $foreign"
                  echo "Give the pod an empty volume, and name the old claim in storage.existingClaim"
                  exit 1
              fi
              # A new volume has no earlier revision for try-revision to protect.
              echo "${REVISION:?}" >revision
          fi
          mkdir -p "$@"
          install-launcher /marmot
          cp -f /bin/busybox /marmot/bin
        args: ["prepare-pod","databases"]
        env:
        - name: REVISION
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['controller-revision-hash']"}}
        volumeMounts:
        - {name: launcher, mountPath: /marmot}
        - {name: data, mountPath: /var/lib/marmot}
      - name: marmot
        image: marmot
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        restartPolicy: Always  # The first sidecar starts first and stops last.
        command:
        - pod-node
        - -peers=_marmot._tcp.marmot
        - -role=voter
        - -rejoin
        - -write-through  # A pod that returns can be a replica for a moment.
        - -bind=0.0.0.0:8610
        - -bind-monitor=0.0.0.0:6011
        - -secret-file=/etc/marmot/cluster/secret
        - -db-dir=/var/lib/marmot/databases
        - -raft-path=/var/lib/marmot/raft
        env:
        - {name: MARMOT_SOCKET_DIR, value: /run/marmot}
        - name: POD_ORDINAL
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
        ports:
        - {name: marmot, containerPort: 8610}
        - {name: monitor, containerPort: 6011}
        readinessProbe:  # The node can commit, and its databases are current.
          httpGet: {path: /health, port: 6011}
          periodSeconds: 2
          timeoutSeconds: 2
          failureThreshold: 2
        volumeMounts:
        - {name: data, mountPath: /var/lib/marmot}
        - {name: sockets, mountPath: /run/marmot}
        - {name: secret, mountPath: /etc/marmot/cluster, readOnly: true}
        - {name: tmp, mountPath: /tmp}
      - name: scaler
        image: marmot
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        resources:
          requests: {cpu: 5m, memory: 16Mi}
          limits: {cpu: 500m, memory: 64Mi}
        restartPolicy: Always
        command:
        - marmot
        - scaler
        - https://kubernetes.default.svc/apis/apps/v1/namespaces/$(NAMESPACE)/statefulsets/shop/scale
        - /run/api/token
        - /run/api/ca.crt
        env:
        - name: NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        # The application waits until the node votes and has all databases. On the
        # node's own container, this probe would also hold back the scaler.
        startupProbe:
          httpGet: {path: /health, port: 6011}
          periodSeconds: 1
          failureThreshold: 86400  # The first copy can take hours.
        # Many servers open their port before they load the application, so a new
        # pod also needs one answer. Unlike httpGet, this accepts every status.
        readinessProbe:
          exec:
            command:
            - sh
            - -c
            - |
              [ -e /tmp/answered ] && exit
              { printf 'GET / HTTP/1.0\r\nHost: localhost\r\n\r\n'; sleep 1; } |
                timeout 9 nc 127.0.0.1 8000 | grep -q ^HTTP/ && touch /tmp/answered
          periodSeconds: 3
          timeoutSeconds: 10
        volumeMounts:
        - {name: api, mountPath: /run/api, readOnly: true}
        # Commands read the key of the control pane from the Raft directory.
        - {name: data, mountPath: /var/lib/marmot, readOnly: true}
        - {name: tmp, mountPath: /tmp}
      - name: one-instance
        image: marmot
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        resources:
          requests: {cpu: 5m, memory: 16Mi}
          limits: {cpu: 500m, memory: 64Mi}
        command:
        - sh
        - -c
        - |
          #!/bin/sh
          # Keeps the application from starting beside the singleton of an earlier revision.
          #
          # Helm refuses that change only if it can see the cluster. The volume therefore
          # records the value of singleton, which is empty if every pod runs the application.
          record=/var/lib/marmot/singleton absent=0
          former=$(cat $record 2>/dev/null)
          trap 'exit 1' TERM
          
          former_has_stopped() {
              databases=$(marmot list) || return 1
              line=$(echo "$databases" | grep " ${DATA_DIR:?}/$former\$") || return 0
              { printf 'GET /health?singleton=%s HTTP/1.0\r\nHost: localhost\r\n\r\n' "${line%% *}"; sleep 1; } |
                  timeout 9 nc 127.0.0.1 6011 | grep -qE '"generation": *0|"problem": *"runs nowhere"'
          }
          
          # A role is also vacant for a moment during a takeover.
          while [ -n "$former" ] && [ "$former" != "${SINGLETON?}" ] && [ $absent -lt 5 ]; do
              if former_has_stopped; then
                  absent=$((absent + 1))
              else
                  absent=0
                  echo "the singleton $former may still run, so this pod would start a second" \
                      "instance. Restore the value of singleton, or first deploy with replicas: 0"
              fi
              sleep 1
          done
          # A full volume must not prevent a start.
          [ "$former" = "$SINGLETON" ] || echo "$SINGLETON" >$record || true
        env:
        - {name: SINGLETON, value: ""}
        - {name: DATA_DIR, value: "/var/lib/marmot/databases"}
        volumeMounts:
        - {name: data, mountPath: /var/lib/marmot}
      containers:
      - name: "shop"
        command:
        - /marmot/bin/marmot-run
        - --
        - shop
        env:
        - name: MARMOT_REQUIRE
          value: "1"
        image: shop
        lifecycle:
          preStop:
            sleep:
              seconds: 5
        ports:
        - containerPort: 8000
          name: app
        readinessProbe:
          periodSeconds: 2
          tcpSocket:
            port: app
          timeoutSeconds: 2
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - mountPath: /var/lib/marmot
          name: data
        - mountPath: /run/marmot
          name: sockets
        - mountPath: /marmot
          name: launcher
          readOnly: true
      volumes:
      - {name: launcher, emptyDir: {}}
      - {name: sockets, emptyDir: {}}
      - {name: tmp, emptyDir: {}}
      - name: secret
        secret:
          secretName: marmot
          defaultMode: 0440
      - name: api
        projected:
          sources:
          - serviceAccountToken: {path: token}
          - configMap: {name: kube-root-ca.crt}
  volumeClaimTemplates:
  - apiVersion: v1  # The server adds these two fields, which Argo CD would report as a difference.
    kind: PersistentVolumeClaim
    metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 10Gi}}

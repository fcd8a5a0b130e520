{{- include "marmot.check" .Values }}
{{- include "marmot.checkSingleton" . }}
{{- $labels := include "marmot.labels" . }}
{{- $dataDir := clean .Values.dataDir }}
{{- $inVolume := "/var/lib/marmot/databases" }}
{{- $directories := include "marmot.directories" . | fromJson -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{ $labels }}
spec:
  serviceName: {{ include "marmot.serviceName" . }}
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel  # No pod is ready before a majority has started.
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      serviceAccountName: {{ include "marmot.name" . }}
      automountServiceAccountToken: false  # Only the scaler gets a token.
      enableServiceLinks: false  # Applications can mistake them for settings.
      terminationGracePeriodSeconds: 100  # The containers stop one after another.
      securityContext:
        runAsNonRoot: true
        runAsUser: {{ int64 .Values.user }}
        runAsGroup: {{ int64 .Values.user }}
        fsGroup: {{ int64 .Values.user }}
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- with .Values.topologyKey }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector: {matchLabels: {{ $labels }}}
            topologyKey: {{ . }}
      {{- end }}
      {{- with include "marmot.optional" (pick .Values "imagePullSecrets" "nodeSelector" "tolerations") }}
      {{- trim . | nindent 6 }}
      {{- end }}
      initContainers:
      # If the kubelet created the directories, they would belong to root.
      - name: launcher
        image: {{ .Values.marmot.image }}
        workingDir: /var/lib/marmot
        command: [sh, -c, 'install-launcher /marmot && mkdir -p "$@"', sh]
        args: {{ values $directories | sortAlpha | toJson }}
        resources: &small
          requests: {cpu: 5m, memory: 16Mi}
          limits: {cpu: 500m, memory: 64Mi}
        securityContext: &restricted
          {{- include "marmot.restricted" . | nindent 10 }}
          readOnlyRootFilesystem: true
        volumeMounts:
        - {name: launcher, mountPath: /marmot}
        - {name: data, mountPath: /var/lib/marmot}
      - name: marmot
        image: {{ .Values.marmot.image }}
        restartPolicy: Always  # The first sidecar starts first and stops last.
        command:
        - pod-node
        - -peers=_marmot._tcp.{{ include "marmot.serviceName" . }}
        - -role=voter
        - -rejoin
        - -write-through  # A pod that returns can be a replica for a moment.
        - -bind=0.0.0.0:8610
        - -bind-monitor=0.0.0.0:6011
        - -secret-file=/etc/marmot/cluster/secret
        - -db-dir={{ $dataDir }}
        - -db-subdirs
        - -file-changes=explicit
        - -read-your-writes=always
        - -raft-path=/var/lib/marmot/raft
        {{- with .Values.archive.url }}
        - {{ print "-archive=" . | quote }}
        {{- if not (regexMatch "(?m)^--?archive-restore(=|$)" (join "\n" $.Values.marmot.flags)) }}
        - -archive-restore
        {{- end }}
        {{- end }}
        {{- range .Values.marmot.flags }}
        - {{ quote . }}
        {{- end }}
        env:
        - {name: MARMOT_SOCKET_DIR, value: /run/marmot}
        - name: POD_ORDINAL
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
        {{- with .Values.archive.existingSecret }}
        envFrom: [{secretRef: {name: {{ . }}}}]
        {{- end }}
        {{- with .Values.marmot.resources }}
        resources: {{ toJson . }}
        {{- end }}
        securityContext: *restricted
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
        {{- if ne $dataDir $inVolume }}
        - {name: data, mountPath: {{ quote $dataDir }}, subPath: databases}
        {{- end }}
        - {name: sockets, mountPath: /run/marmot}
        - {name: secret, mountPath: /etc/marmot/cluster, readOnly: true}
        - {name: tmp, mountPath: /tmp}
      - name: scaler
        image: {{ .Values.marmot.image }}
        restartPolicy: Always
        command:
        - marmot
        - scaler
        - https://kubernetes.default.svc/apis/apps/v1/namespaces/$(NAMESPACE)/statefulsets/{{ .Release.Name }}/scale
        - /run/api/token
        - /run/api/ca.crt
        env:
        - name: NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        {{- if .Values.singleton }}
        - {name: START_SECONDS, value: "{{ int .Values.startSeconds }}"}
        - name: POD
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: REVISION
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['controller-revision-hash']"}}
        {{- end }}
        resources: *small
        securityContext: *restricted
        # The application waits until the node votes and has all databases. On the
        # node's own container, this probe would also hold back the scaler.
        startupProbe:
          httpGet: {path: /health, port: 6011}
          periodSeconds: 1
          failureThreshold: 86400  # The first copy can take hours.
        {{- if .Values.singleton }}
        readinessProbe:
          exec:
            command:
            - sh
            - -c
            - |
              {{- .Files.Get "try-revision" | trim | nindent 14 }}
          periodSeconds: 3
          timeoutSeconds: {{ add 180 (mul 2 .Values.startSeconds) }}  # This covers two switchovers.
        {{- else if and .Values.http (not .Values.readinessPath) }}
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
                timeout 9 nc 127.0.0.1 {{ .Values.port }} | grep -q ^HTTP/ && touch /tmp/answered
          periodSeconds: 3
          timeoutSeconds: 10
        {{- end }}
        volumeMounts:
        - {name: api, mountPath: /run/api, readOnly: true}
        {{- if .Values.singleton }}
        - {name: data, mountPath: /var/lib/marmot}
        {{- end }}
        - {name: tmp, mountPath: /tmp}
      - name: one-instance
        image: {{ .Values.marmot.image }}
        command:
        - sh
        - -c
        - |
          {{- .Files.Get "one-instance" | trim | nindent 10 }}
        env:
        - {name: SINGLETON, value: {{ .Values.singleton | default "" | quote }}}
        - {name: DATA_DIR, value: {{ quote $dataDir }}}
        resources: *small
        securityContext: *restricted
        volumeMounts:
        - {name: data, mountPath: /var/lib/marmot}
      containers:
      - name: {{ has .Release.Name (list "launcher" "marmot" "scaler" "one-instance") | ternary "app" .Release.Name }}
        image: {{ .Values.image }}
        command: [{{ include "marmot.command" . }}]
        env:
        {{- $env := dict "MARMOT_REQUIRE" "1" "MARMOT_BEGIN" "reserve" }}
        {{- range $name, $value := mergeOverwrite $env (.Values.env | default dict) }}
        - {name: {{ $name }}, value: {{ include "marmot.string" $value }}}
        {{- end }}
        {{- with include "marmot.optional" (pick .Values "envFrom" "resources") }}
        {{- trim . | nindent 8 }}
        {{- end }}
        securityContext:
          {{- include "marmot.restricted" . | nindent 10 }}
        ports:
        - {name: app, containerPort: {{ include "marmot.servedPort" . }}}
        readinessProbe:
          {{- with .Values.readinessPath }}
          httpGet: {path: {{ quote . }}, port: app}
          {{- else }}
          tcpSocket: {port: app}
          {{- end }}
          periodSeconds: 2
          timeoutSeconds: 2
        lifecycle:
          preStop: {sleep: {seconds: 5}}  # Requests arrive until the proxies notice.
        volumeMounts:
        {{- range $path, $directory := $directories }}
        {{- if eq $path $inVolume }}
        - {name: data, mountPath: /var/lib/marmot}
        {{- else }}
        - {name: data, mountPath: {{ quote $path }}, subPath: {{ quote $directory }}}
        {{- end }}
        {{- end }}
        - {name: sockets, mountPath: /run/marmot}
        - {name: launcher, mountPath: /marmot, readOnly: true}
        {{- range .Values.volumeMounts }}
        - {{ toJson . }}
        {{- end }}
      volumes:
      - {name: launcher, emptyDir: {}}
      - {name: sockets, emptyDir: {}}
      - {name: tmp, emptyDir: {}}
      - name: secret
        secret:
          secretName: {{ .Values.marmot.existingSecret | default (include "marmot.name" .) }}
          defaultMode: 0440
      - name: api
        projected:
          sources:
          - serviceAccountToken: {path: token}
          - configMap: {name: kube-root-ca.crt}
      {{- range .Values.volumes }}
      - {{ toJson . }}
      {{- end }}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .Values.storage.className }}
      storageClassName: {{ . }}
      {{- end }}
      resources: {requests: {storage: {{ .Values.storage.size }}}}

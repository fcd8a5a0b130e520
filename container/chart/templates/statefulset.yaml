{{- include "marmot.check" .Values }}
{{- include "marmot.identify" . }}
{{- include "marmot.checkSingleton" . }}
{{- $dataDir := clean .Values.dataDir }}
{{- $directories := include "marmot.directories" . | fromJson }}
{{- $application := include "marmot.application" . }}
{{- $runs := not .Values.stopped }}
{{- $triesRevision := and $runs .Values.singleton }}
{{- $annotations := dict "kubectl.kubernetes.io/default-container" (fromJson $application).name -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "marmot.metadata" (list . .Name (dict "annotations" .Values.statefulSetAnnotations)) | nindent 2 }}
spec:
  serviceName: {{ include "marmot.serviceName" . }}
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel  # No pod is ready before a majority has started.
  selector: {matchLabels: {{ toJson .Selector }}}
  template:
    metadata:
      {{- $annotations = merge dict (.Values.podAnnotations | default dict) $annotations }}
      {{- include "marmot.metadata" (list . "" (dict "labels" .Values.podLabels "annotations" $annotations)) | nindent 6 }}
    spec:
      serviceAccountName: {{ include "marmot.serviceAccountName" . }}
      automountServiceAccountToken: {{ .Values.automountServiceAccountToken | default false }}  # The scaler has its own token.
      enableServiceLinks: false  # Applications can mistake them for settings.
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds | default 100 | int }}  # The containers stop one after another.
      securityContext:
        {{- include "marmot.podSecurityContext" . | nindent 8 }}
      {{- $fields := pick .Values "dnsConfig" "hostAliases" "imagePullSecrets" "nodeSelector" "priorityClassName" "runtimeClassName" "schedulerName" "tolerations" }}
      {{- with print (include "marmot.placement" .) (include "marmot.optional" $fields) }}
      {{- trim . | nindent 6 }}
      {{- end }}
      initContainers:
      - name: launcher
        {{- include "marmot.helper" . | nindent 8 }}
        workingDir: /var/lib/marmot
        {{- include "marmot.script" (list . "prepare-pod") | nindent 8 }}
        args: {{ prepend (values $directories | sortAlpha) "prepare-pod" | toJson }}
        env:
        - name: REVISION
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['controller-revision-hash']"}}
        volumeMounts:
        - {name: launcher, mountPath: /marmot}
        - {name: data, mountPath: /var/lib/marmot}
      - name: marmot
        {{- include "marmot.image" . | nindent 8 }}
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
        {{- if and .Values.singleton .Values.extraContainers }}
        - {name: MARMOT_READ_YOUR_WRITES, value: always}  # They may read on a standby.
        {{- end }}
        - name: POD_ORDINAL
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
        {{- if .Values.storage.existingClaim }}
        {{- $files := list }}
        {{- range .Values.files }}{{ $files = append $files (clean .) }}{{ end }}
        - {name: IMPORT_DATA_DIR, value: {{ quote $dataDir }}}
        - {name: IMPORT_SINGLETON, value: {{ quote .Values.singleton }}}
        - {name: IMPORT_FILES, value: {{ join "\n" $files | quote }}}
        {{- end }}
        {{- range include "marmot.env" .Values.marmot.env | fromJsonArray }}
        - {{ toJson . }}
        {{- end }}
        {{- with .Values.archive.existingSecret }}
        envFrom: [{secretRef: {name: {{ . }}}}]
        {{- end }}
        {{- with .Values.marmot.resources }}
        resources: {{ toJson . }}
        {{- end }}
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
        {{- range $path, $directory := omit $directories "/var/lib/marmot/databases" }}
        {{- if not (include "marmot.isReserved" $path) }}
        - {name: data, mountPath: {{ quote $path }}, subPath: {{ quote $directory }}}
        {{- end }}
        {{- end }}
        - {name: sockets, mountPath: /run/marmot}
        - {name: secret, mountPath: /etc/marmot/cluster, readOnly: true}
        - {name: tmp, mountPath: /tmp}
        {{- range .Values.marmot.volumeMounts }}
        - {{ toJson . }}
        {{- end }}
      - name: scaler
        {{- include "marmot.helper" . | nindent 8 }}
        restartPolicy: Always
        command:
        - marmot
        - scaler
        - https://kubernetes.default.svc/apis/apps/v1/namespaces/$(NAMESPACE)/statefulsets/{{ .Name }}/scale
        - /run/api/token
        - /run/api/ca.crt
        env:
        - name: NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        {{- if $triesRevision }}
        - {name: DATABASE, value: {{ print $dataDir "/" .Values.singleton | clean | quote }}}
        - {name: START_SECONDS, value: "{{ int .Values.startSeconds }}"}
        - name: POD
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: REVISION
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['controller-revision-hash']"}}
        {{- end }}
        # The application waits until the node votes and has all databases. On the
        # node's own container, this probe would also hold back the scaler.
        startupProbe:
          httpGet: {path: /health, port: 6011}
          periodSeconds: 1
          failureThreshold: 86400  # The first copy can take hours.
        {{- if $triesRevision }}
        readinessProbe:
          exec:
            {{- include "marmot.script" (list . "try-revision") | nindent 12 }}
          periodSeconds: 3
          timeoutSeconds: {{ add 180 (mul 2 .Values.startSeconds) }}  # This covers two switchovers.
        {{- else if and $runs .Values.http (fromJson $application).readinessProbe.tcpSocket }}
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
        # Commands read the key of the control pane from the Raft directory.
        - {name: data, mountPath: /var/lib/marmot, readOnly: {{ not $triesRevision }}}
        - {name: tmp, mountPath: /tmp}
      - name: one-instance
        {{- include "marmot.helper" . | nindent 8 }}
        {{- include "marmot.script" (list . "one-instance") | nindent 8 }}
        env:
        - {name: SINGLETON, value: {{ .Values.singleton | default "" | quote }}}
        - {name: DATA_DIR, value: {{ quote $dataDir }}}
        volumeMounts:
        - {name: data, mountPath: /var/lib/marmot}
      {{- if .Values.storage.existingClaim }}
      - name: existing-claim
        {{- include "marmot.helper" . | nindent 8 }}
        {{- include "marmot.script" (list . "await-import") | nindent 8 }}
        env:
        - {name: NAME, value: {{ quote .Name }}}
      {{- end }}
      {{- $finishedRoles := list }}
      {{- range $runs | ternary .Values.initContainers list }}
      {{- include "marmot.extraContainer" (list $ .) | include "marmot.item" | nindent 6 }}
      {{- if and .singleton (not .restartPolicy) }}
      {{- $finishedRoles = append $finishedRoles (print .name ".role") }}
      {{- end }}
      {{- end }}
      {{- with $finishedRoles }}
      # Status would report that these singletons run nowhere. While another pod has
      # a role, the command fails, and that pod repeats it.
      - name: retire
        {{- include "marmot.helper" $ | nindent 8 }}
        command: [sh, -c, 'for role; do marmot retire "$role" || true; done', retire]
        args: {{ toJson . }}
        volumeMounts:
        - {name: data, mountPath: /var/lib/marmot, readOnly: true}
      {{- end }}
      containers:
      {{- include "marmot.item" $application | nindent 6 }}
      {{- range $runs | ternary .Values.extraContainers list }}
      {{- include "marmot.extraContainer" (list $ .) | include "marmot.item" | nindent 6 }}
      {{- end }}
      volumes:
      - {name: launcher, emptyDir: {}}
      - {name: sockets, emptyDir: {}}
      - {name: tmp, emptyDir: {}}
      - name: secret
        {{- if or .Values.marmot.existingSecret (include "marmot.secret" .) }}
        secret:
          secretName: {{ .Values.marmot.existingSecret | default (include "marmot.name" .) }}
          defaultMode: 0440
        {{- else }}
        projected:
          defaultMode: 0440
          sources:  # If the second Secret has the key "secret", that replaces the token.
          - secret: {name: {{ include "marmot.name" . }}-token, optional: true, items: [{key: token, path: secret}]}
          - secret: {name: {{ include "marmot.name" . }}}
        {{- end }}
      - name: api
        projected:
          sources:
          - serviceAccountToken: {path: token}
          - configMap: {name: kube-root-ca.crt}
      {{- range .Values.volumes }}
      - {{ toJson . }}
      {{- end }}
  volumeClaimTemplates:
  - apiVersion: v1  # The server adds these two fields, which Argo CD would report as a difference.
    kind: PersistentVolumeClaim
    metadata:
      name: data
      {{- with include "marmot.optional" (pick .Values.storage "annotations" "labels") }}
      {{- trim . | nindent 6 }}
      {{- end }}
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .Values.storage.className }}
      storageClassName: {{ eq . "-" | ternary "" . | quote }}
      {{- end }}
      resources: {requests: {storage: {{ .Values.storage.size }}}}

{{/* The manifest of version 0.9.0 has the same label, so its pods can be adopted. */}}
{{- define "marmot.labels" -}}
{app: {{ .Release.Name }}}
{{- end }}

{{- define "marmot.name" -}}
{{ .Release.Name }}-marmot
{{- end }}

{{- define "marmot.serviceName" -}}
{{ .Values.marmot.serviceName | default (include "marmot.name" .) }}
{{- end }}

{{/* Every pod of a singleton forwards port 8611 to the active instance. */}}
{{- define "marmot.servedPort" -}}
{{ if .Values.singleton }}8611{{ else }}{{ .Values.port }}{{ end }}
{{- end }}

{{/* A name keeps the old pods reachable while the port changes. Only the pods of
the manifest of version 0.9.0 need the number, because they do not name the port. */}}
{{- define "marmot.targetPort" -}}
{{- $pod := lookup "v1" "Pod" .Release.Namespace (print .Release.Name "-0") }}
{{- $account := dig "spec" "serviceAccountName" "" $pod }}
{{- if and $pod (ne $account (include "marmot.name" .)) (not .Values.singleton) }}
{{- .Values.port }}
{{- else }}app{{ end }}
{{- end }}

{{- define "marmot.restricted" -}}
allowPrivilegeEscalation: false
capabilities: {drop: [ALL]}
{{- end }}

{{/* Quotes a scalar. Helm would print a large integer with an exponent. */}}
{{- define "marmot.string" -}}
{{ if kindIs "string" . }}{{ quote . }}{{ else }}{{ toJson . | quote }}{{ end }}
{{- end }}

{{/* Prints the entries of a map that are not empty. */}}
{{- define "marmot.optional" }}
{{- range $key, $value := . }}
{{- if $value }}
{{ toYaml (dict $key $value) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The application's command, without the brackets of the list. */}}
{{- define "marmot.command" -}}
/marmot/bin/marmot-run
{{- with .Values.singleton -}}
, {{ printf "-singleton=%s/%s" (clean $.Values.dataDir) . | quote -}}
, "-forward={{ include "marmot.servedPort" $ }}:{{ $.Values.port }}"
{{- end }}
{{- range .Values.files }}, {{ print "-files=" (clean .) | quote }}{{ end }}
{{- range .Values.filesExclude }}, {{ print "-files-exclude=" . | quote }}{{ end -}}
, --
{{- range .Values.command }}, {{ include "marmot.string" . }}{{ end }}
{{- end }}

{{/* A JSON map from the mount paths in the application to directories of the volume. */}}
{{- define "marmot.directories" }}
{{- $dataDir := clean .Values.dataDir }}
{{- $directories := dict $dataDir "databases" }}
{{- range .Values.files }}
{{- if not (hasPrefix (print $dataDir "/") (print . "/")) }}
{{- $_ := set $directories (clean .) (print "files/" (base .)) }}
{{- end }}
{{- end }}
{{- toJson $directories }}
{{- end }}

{{/* Each database has its own role, so old and new pods would both run the application. */}}
{{- define "marmot.checkSingleton" }}
{{- $spec := (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name).spec | default dict }}
{{- if and .Values.replicas $spec.replicas }}
{{- range (first $spec.template.spec.containers).command }}
{{- if and (hasPrefix "-singleton=" .) (not (hasSuffix (print "/" $.Values.singleton) .)) }}
{{- fail (printf "singleton: the pods run with %s, and a change would start a second instance. Restore the value, or first upgrade with --set replicas=0" .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The checks for which the schema could give no advice. */}}
{{- define "marmot.check" }}
{{- if not (and .image .command .port) }}
{{- fail "set image, command and port to those of your application" }}
{{- else if not .marmot.image }}
{{- fail "set marmot.image: run make image, and push the image to your registry" }}
{{- else if not (has (int .replicas) (list 0 3 4 5 6 7 8 9)) }}
{{- fail "replicas: set 3 to 9, or 0 to stop all pods. Fewer than 3 pods tolerate no failure; see \"One container\" in KUBERNETES.md" }}
{{- else if eq (int64 .user) 0 }}
{{- fail "user: the pods cannot run as root. Set another id, such as 1000, and let the application write only to dataDir or other volumes" }}
{{- else if has (int .port) (list 6010 6011 8610 8611) }}
{{- fail "port: Marmot uses 6010, 6011, 8610 and 8611 in each pod. Let the application listen on another port" }}
{{- else if regexMatch "^/(bin|etc|opt|run|tmp|var|var/lib|var/lib/marmot(/raft)?|(etc/|opt/|run/)?marmot(/.*)?)$" (clean .dataDir) }}
{{- fail "dataDir: Marmot uses this directory itself. Choose another one, such as /data" }}
{{- else if isAbs .singleton }}
{{- fail "singleton: give the database's path relative to dataDir, such as data.db" }}
{{- else if and .singleton .readinessPath }}
{{- fail "readinessPath: a standby runs no application to ask. Remove the value" }}
{{- else if and .files (not .singleton) }}
{{- fail "files: only the files of a singleton can be mirrored. Set singleton, or use shared storage" }}
{{- else if and .filesExclude (not .files) }}
{{- fail "filesExclude: set files as well" }}
{{- end }}
{{- end }}

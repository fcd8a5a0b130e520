{{/* Sets .Name, the name of the StatefulSet, and .Selector, the labels that select
its pods. Every template calls this first.

Kubernetes cannot change either one, and the volumes are found by the name. Up to
version 1.0.0, the name was always that of the release, and the selector was the
"legacy" label app=NAME. Such a release keeps both. A new one gets the "standard"
labels, and an alias becomes part of its name.

Without access to the cluster, the two cases look the same. A wrong choice would
leave the Service without pods, so the values must then state it. */}}
{{- define "marmot.identify" }}
{{- if not .Name }}
  {{- $sets := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
  {{- if not $sets }}{{ include "marmot.checkOffline" .Values }}{{ end }}
  {{- $own := include "marmot.ownSet" (list . $sets.items) | fromJson }}
  {{- $style := .Values.selector | default $own.style | default (include "marmot.styleOfClaims" .) }}

  {{- $name := .Values.fullnameOverride | default .Release.Name }}
  {{- $selector := dict "app" $name }}
  {{- if eq $style "standard" }}
    {{- $selector = include "marmot.standardLabels" . | fromJson }}
    {{- if and (ne .Chart.Name "marmot") (not .Values.fullnameOverride) }}
      {{- $name = print $name "-" (kebabcase .Chart.Name) }}
    {{- end }}
  {{- end }}

  {{- if and $own (ne $own.style $style) }}
    {{- fail (printf "selector: the StatefulSet %s has the %s selector, which Kubernetes cannot change. Remove the value" $own.name $own.style) }}
  {{- else if and $own (ne $own.name $name) }}
    {{- fail (printf "fullnameOverride: the StatefulSet is named %s, and another name would start on empty volumes. Restore the value" $own.name) }}
  {{- end }}
  {{- /* The aliases of an umbrella chart share .Release, and nothing else. */}}
  {{- if hasKey .Release (print "marmot/" $name) }}
    {{- fail (printf "two aliases would both be named %s. Upgrade the existing one before you add the other, or set selector to legacy for it and to standard for the other" $name) }}
  {{- end }}
  {{- $_ := set .Release (print "marmot/" $name) true }}
  {{- $_ := set . "Name" $name }}
  {{- $_ := set . "Selector" $selector }}
{{- end }}
{{- end }}

{{- define "marmot.checkOffline" }}
{{- $missing := list }}
{{- if not .selector }}
  {{- $missing = append $missing "Set selector to standard for a new release, or to legacy if its StatefulSet selects the label app, as up to version 1.0.0." }}
{{- end }}
{{- if not .marmot.existingSecret }}
  {{- $missing = append $missing "Set marmot.existingSecret to the release's Secret; to create one, run: kubectl create secret generic NAME --from-literal=secret=$(openssl rand -hex 32)" }}
{{- end }}
{{- if $missing }}
  {{- fail (print "the chart is rendered without access to the cluster, so it cannot see what exists there. " (join " " $missing)) }}
{{- end }}
{{- end }}

{{/* Takes the context and all StatefulSets. Prints the name and the style of the
release's own as JSON, or {}. One of version 1.0.0 has no standard labels. */}}
{{- define "marmot.ownSet" }}
{{- $root := first . }}
{{- $own := dict }}
{{- range last . }}
  {{- $labels := .spec.template.metadata.labels }}
  {{- $chart := get $labels "app.kubernetes.io/name" }}
  {{- $release := $chart | empty | ternary .metadata.name (get $labels "app.kubernetes.io/instance") }}
  {{- if and (include "marmot.hasScaler" .spec.template) (eq $release $root.Release.Name) (has $chart (list "" $root.Chart.Name)) }}
    {{- $own = dict "name" .metadata.name "style" (hasKey .spec.selector.matchLabels "app" | ternary "legacy" "standard") }}
  {{- end }}
{{- end }}
{{- toJson $own }}
{{- end }}

{{/* A claim has the labels of the selector, and outlives its StatefulSet. */}}
{{- define "marmot.styleOfClaims" }}
{{- $name := .Values.fullnameOverride | default .Release.Name }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (print "data-" $name "-0") }}
{{- $inUse := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- and (not $inUse) (eq (dig "metadata" "labels" "app" "" $claim) $name) | ternary "legacy" "standard" }}
{{- end }}

{{/* Prints a text if a pod or a pod template comes from this chart. */}}
{{- define "marmot.hasScaler" }}
{{- range .spec.initContainers }}{{ if eq .name "scaler" }}yes{{ end }}{{ end }}
{{- end }}

{{- define "marmot.standardLabels" }}
{{- dict "app.kubernetes.io/name" .Chart.Name "app.kubernetes.io/instance" .Release.Name | toJson }}
{{- end }}

{{/* Takes the context, a name, and a map that may have labels and annotations.
Prints the fields of an object's metadata, without a name if that is empty. */}}
{{- define "marmot.metadata" }}
{{- $root := index . 0 }}
{{- $extra := index . 2 | default dict }}
{{- $own := merge (include "marmot.standardLabels" $root | fromJson) $root.Selector }}
{{- $labels := merge dict ($extra.labels | default dict) ($root.Values.commonLabels | default dict) }}
{{- range $key, $value := $own }}
  {{- if ne (get $labels $key | default $value) $value }}
    {{- fail (printf "the chart finds its objects by the label %s. Remove it from the values" $key) }}
  {{- end }}
{{- end }}
{{- $annotations := merge dict ($extra.annotations | default dict) ($root.Values.commonAnnotations | default dict) }}
{{- with index . 1 }}{{ printf "name: %s\n" . }}{{ end }}
{{- include "marmot.optional" (dict "labels" (merge $labels $own) "annotations" $annotations) | trim }}
{{- end }}

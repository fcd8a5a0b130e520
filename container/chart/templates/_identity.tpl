{{/* Sets .Name, the name of the StatefulSet, and .Selector, the labels that select
its pods. Every template calls this first.

Kubernetes cannot change either one, and the volumes are found by the name. Up to
version 1.0.0, the name was always that of the release, and the selector was the
"legacy" label app=NAME. Such a release keeps both. A new one gets the "standard"
labels, and an alias becomes part of its name.

Without access to the cluster, which .IsOffline records, the two cases look the
same. The default is then "legacy", because the values may be those of 1.0.0. */}}
{{- define "marmot.identify" }}
{{- if not .Name }}
  {{- $sets := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
  {{- $_ := set . "IsOffline" (empty $sets) }}
  {{- $own := include "marmot.ownSet" (list . $sets.items) | fromJson }}
  {{- $default := .IsOffline | ternary "legacy" (include "marmot.styleOfClaims" .) }}
  {{- $style := .Values.selector | default $own.style | default $default }}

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
    {{- fail (printf "two aliases would both be named %s. If one already runs, upgrade it before you add the other. For helm template, set selector to standard for each new alias" $name) }}
  {{- end }}
  {{- $_ := set .Release (print "marmot/" $name) true }}
  {{- $_ := set . "Name" $name }}
  {{- $_ := set . "Selector" $selector }}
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

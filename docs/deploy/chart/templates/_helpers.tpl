{{/*
`helm upgrade --reuse-values` renders these templates with the defaults of the installed chart. So a
value that a released chart lacks may be missing: read it as (.Values.ingress).enabled, and keep any
default that is not empty in a template.
*/}}

{{/* Kubernetes appends 11 characters to a StatefulSet's name in a label of at most 63. */}}
{{- define "stint.name" -}}
{{- $word := .Values.nameOverride | default "stint" -}}
{{- $default := ternary .Release.Name (printf "%s-%s" .Release.Name $word) (contains $word .Release.Name) -}}
{{- .Values.fullnameOverride | default $default | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{/* A StatefulSet's selector is immutable, so this must never change. */}}
{{- define "stint.selector" -}}
app: {{ include "stint.name" . }}
{{- end }}

{{- define "stint.namespace" -}}
{{- .Values.namespaceOverride | default .Release.Namespace -}}
{{- end }}

{{- define "stint.releaseLabels" -}}
app.kubernetes.io/name: stint
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The labels of the nodes' pods. They have no version, so that a new chart alone restarts nothing. */}}
{{- define "stint.podLabels" -}}
{{- $own := merge (include "stint.selector" . | fromYaml) (include "stint.releaseLabels" . | fromYaml) -}}
{{- merge $own (.Values.podLabels | default dict) (.Values.commonLabels | default dict) | toYaml -}}
{{- end }}

{{/* The metadata of an object. Takes (dict "root" $ "name" NAME), and optionally "labels" and "annotations". */}}
{{- define "stint.metadata" -}}
{{- $own := merge (include "stint.selector" .root | fromYaml) (include "stint.releaseLabels" .root | fromYaml) -}}
{{- $standard := dict
  "app.kubernetes.io/managed-by" .root.Release.Service
  "app.kubernetes.io/version" .root.Chart.AppVersion
  "helm.sh/chart" (printf "%s-%s" .root.Chart.Name .root.Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_.") -}}
name: {{ .name }}
namespace: {{ include "stint.namespace" .root | quote }}
labels:
  {{- merge $own (.labels | default dict) (.root.Values.commonLabels | default dict) $standard | toYaml | nindent 2 }}
{{- with merge dict (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The fields of a map of values that are set, as YAML. Takes (list MAP FIELD…). */}}
{{- define "stint.fields" -}}
{{- $values := first . | default dict -}}
{{- $set := dict -}}
{{- range $field := rest . -}}
{{- $value := index $values $field -}}
{{- if or $value (eq (toJson $value) "0") }}{{ $_ := set $set $field $value }}{{ end -}}
{{- end -}}
{{- with $set }}{{ toYaml . }}{{ end -}}
{{- end }}

{{/* "true" unless a section that is on by default says enabled: false. Takes the section. */}}
{{- define "stint.unlessDisabled" -}}
{{- if dig "enabled" true (. | default dict) }}true{{ end -}}
{{- end }}

{{/* The Service that an Ingress or an HTTPRoute leads to, as JSON. */}}
{{- define "stint.routeTarget" -}}
{{- if eq .Values.mode "proxy" -}}
{{- dict "name" (printf "%s-proxy" (include "stint.name" .)) "port" .Values.proxy.service.port | toJson -}}
{{- else -}}
{{- dict "name" (include "stint.name" .) "port" 7070 | toJson -}}
{{- end -}}
{{- end }}

{{/* A value as text. Helm reads numbers as floats, and would print 12000000 as 1.2e+07. */}}
{{- define "stint.text" -}}
{{- if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end -}}
{{- end }}

{{/* The text of one of the symlinks in files/. Takes (list $ NAME). */}}
{{- define "stint.file" -}}
{{- $text := (first .).Files.Get (printf "files/%s" (last .)) -}}
{{- if not (contains "\n" $text) -}}
{{- fail (printf "files/%s must be a symlink into the repository: clone it with core.symlinks=true, and copy the chart with helm package or cp -rL" (last .)) -}}
{{- end -}}
{{- $text -}}
{{- end }}

{{/* The keys of the ConfigMap that are policies, as a JSON list. */}}
{{- define "stint.policyFiles" -}}
{{- $files := list -}}
{{- range keys (.Values.policies | default dict) | sortAlpha -}}
{{- $files = append $files (printf "%s.yaml" .) -}}
{{- end -}}
{{- if .Values.existingConfigMap.name -}}
{{- $files = .Values.existingConfigMap.policies -}}
{{- end -}}
{{- $files | default (list "policy.yaml") | toJson -}}
{{- end }}

{{/* The data of the ConfigMap with the policies and tables. */}}
{{- define "stint.policyData" -}}
{{- $files := deepCopy (.Values.tables | default dict) -}}
{{- range $name, $text := .Values.policies -}}
{{- $_ := set $files (printf "%s.yaml" $name) $text -}}
{{- else -}}
{{- $trusted := toJson (.Values.trustedProxies | default list) -}}
{{- $_ := set $files "policy.yaml" (include "stint.file" (list . "policy.yaml") | replace "[127.0.0.1]" $trusted) -}}
{{- end -}}
{{- toYaml $files -}}
{{- end }}

{{/*
"true" if Helm can read the cluster. It then finds a list even in a namespace that does not exist yet,
and may read this one, because it stores releases in Secrets. The first lookup only saves the list.
*/}}
{{- define "stint.seesCluster" -}}
{{- $namespace := include "stint.namespace" . -}}
{{- if or (lookup "apps/v1" "StatefulSet" $namespace (include "stint.name" .)) (lookup "v1" "Secret" $namespace "") }}true{{ end -}}
{{- end }}

{{/* The decoded value of a key in an installed Secret, or nothing. Takes (list $ SECRET KEY). */}}
{{- define "stint.installed" -}}
{{- lookup "v1" "Secret" (include "stint.namespace" (first .)) (index . 1) | dig "data" (last .) "" | b64dec -}}
{{- end }}

{{/* Kubernetes appends 11 characters to a StatefulSet's name in a label of at most 63. */}}
{{- define "stint.name" -}}
{{- $default := ternary .Release.Name (printf "%s-stint" .Release.Name) (contains "stint" .Release.Name) -}}
{{- .Values.fullnameOverride | default $default | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{/* A StatefulSet's selector is immutable, so this must never change. */}}
{{- define "stint.selector" -}}
app: {{ include "stint.name" . }}
{{- end }}

{{- define "stint.labels" -}}
{{ include "stint.selector" . }}
app.kubernetes.io/name: stint
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The chart's labels, and the user's. Takes (list $ LABELS). */}}
{{- define "stint.labelsWith" -}}
{{- merge (include "stint.labels" (first .) | fromYaml) (last . | default dict) | toYaml -}}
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

{{/* The decoded value of a key in an installed Secret, or nothing. Takes (list $ SECRET KEY). */}}
{{- define "stint.installed" -}}
{{- lookup "v1" "Secret" (first .).Release.Namespace (index . 1) | dig "data" (last .) "" | b64dec -}}
{{- end }}

{{- if not .Values.existingConfigMap.name }}
{{- $files := deepCopy (.Values.tables | default dict) }}
{{- range $name, $text := .Values.policies }}
{{- $_ := set $files (printf "%s.yaml" $name) $text }}
{{- else }}
{{- $_ := set $files "policy.yaml" (include "stint.file" (list . "policy.yaml")) }}
{{- end }}
# The nodes reload these files when they change.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "stint.name" . }}-policy
  labels:
    {{- include "stint.labels" . | nindent 4 }}
data:
  {{- toYaml $files | nindent 2 }}
{{- end }}

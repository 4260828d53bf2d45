{{- if .Values.grafanaDashboard.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "stint.name" . }}-dashboard
  labels:
    {{- include "stint.labelsWith" (list . .Values.grafanaDashboard.labels) | nindent 4 }}
  {{- with .Values.grafanaDashboard.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  {{- dict "stint.json" (include "stint.file" (list . "grafana.json")) | toYaml | nindent 2 }}
{{- end }}

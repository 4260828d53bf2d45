{{- if .Values.prometheusRule.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "stint.name" . }}
  labels:
    {{- include "stint.labelsWith" (list . .Values.prometheusRule.labels) | nindent 4 }}
spec:
  {{- include "stint.file" (list . "stint.rules.yaml") | nindent 2 }}
{{- end }}

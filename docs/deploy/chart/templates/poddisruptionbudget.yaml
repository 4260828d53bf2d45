{{- if .Values.podDisruptionBudget.enabled }}
# Limit how many pods are evicted at a time when Kubernetes nodes are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "stint.name" . }}
  labels:
    {{- include "stint.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ int .Values.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "stint.selector" . | nindent 6 }}
{{- end }}

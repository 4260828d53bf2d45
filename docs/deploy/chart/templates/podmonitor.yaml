{{- if .Values.podMonitor.enabled }}
{{- $name := include "stint.name" . }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "stint.labelsWith" (list . .Values.podMonitor.labels) | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name     # the alerts expect job="stint"
  selector:
    matchLabels:
      {{- include "stint.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: admin
      path: /metrics
      interval: {{ .Values.podMonitor.interval }}
      authorization:
        credentials:
          name: {{ .Values.podMonitor.tokenSecret | default (printf "%s-token-prometheus" $name) | quote }}
          key: token
      {{- if .Values.tls.secretName }}
      scheme: https
      tlsConfig:
        {{- with .Values.podMonitor.tlsConfig }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        serverName: {{ $name }}.{{ .Release.Namespace }}.svc
        ca:
          secret: { name: {{ quote .Values.tls.secretName }}, key: ca.crt }
        {{- end }}
      {{- end }}
{{- end }}

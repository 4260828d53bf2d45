{{- $name := include "stint.name" . }}
# The Service for checks.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "stint.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector:
    {{- include "stint.selector" . | nindent 4 }}
  ports:
    - { name: checks, port: 7070, targetPort: checks }
    {{- if .Values.grpc.enabled }}
    - { name: grpc, port: 7074, targetPort: grpc{{ if not .Values.tls.secretName }}, appProtocol: kubernetes.io/h2c{{ end }} }
    {{- end }}
    {{- if .Values.resp.enabled }}
    - { name: resp, port: 7075, targetPort: resp }
    {{- end }}
---
# The headless Service for peer discovery. A pod becomes ready only after it has found the others, so
# the name must also resolve to pods that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels:
    {{- include "stint.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "stint.selector" . | nindent 4 }}
  ports:
    - { name: peers, port: 7071, targetPort: peers }
    - { name: gossip, port: 7072, targetPort: gossip }
    - { name: gossip-udp, port: 7072, targetPort: gossip-udp, protocol: UDP }
{{- if eq .Values.mode "proxy" }}
---
# The Service for the API's clients. It is separate, so that a load balancer exposes no other port.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-proxy
  labels:
    {{- include "stint.labels" . | nindent 4 }}
  {{- with .Values.proxy.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.proxy.service.type }}
  {{- if ne .Values.proxy.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.proxy.service.externalTrafficPolicy }}
  {{- end }}
  selector:
    {{- include "stint.selector" . | nindent 4 }}
  ports:
    - { name: api, port: {{ int .Values.proxy.service.port }}, targetPort: api }
{{- end }}

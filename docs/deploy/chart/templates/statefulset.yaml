{{- include "stint.validate" . }}
{{- $name := include "stint.name" . }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.tls.secretName) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "stint.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ int .Values.replicaCount }}
  podManagementPolicy: Parallel        # an unschedulable pod must not block the others
  selector:
    matchLabels:
      {{- include "stint.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "stint.labelsWith" (list . .Values.podLabels) | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ add (int .Values.leaveTimeoutSeconds) 20 }}            # must exceed --leave-timeout
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if .Values.zoneSpreading.enabled }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ .Values.zoneSpreading.whenUnsatisfiable }}
          labelSelector:
            matchLabels:
              {{- include "stint.selector" . | nindent 14 }}
      {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        # Not a second spread constraint, which would have no effect on nodes without a zone label.
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "stint.selector" . | nindent 20 }}
        {{- end }}
      containers:
        - name: stint
          image: {{ printf "%s:%s" .Values.image.repository (include "stint.text" .Values.image.tag) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            {{- include "stint.args" . | nindent 12 }}
          env:
            - name: STINT_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: STINT_ADVERTISE
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            {{- if .Values.zoneSpreading.enabled }}
            - name: STINT_ZONE         # empty before Kubernetes 1.35, which copies this label from the node
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: checks, containerPort: 7070 }
            - { name: peers, containerPort: 7071 }
            - { name: gossip, containerPort: 7072 }
            - { name: gossip-udp, containerPort: 7072, protocol: UDP }
            - { name: admin, containerPort: 7073 }
            {{- if .Values.grpc.enabled }}
            - { name: grpc, containerPort: 7074 }
            {{- end }}
            {{- if .Values.resp.enabled }}
            - { name: resp, containerPort: 7075 }
            {{- end }}
            {{- if eq .Values.mode "proxy" }}
            - { name: api, containerPort: 8080 }
            {{- end }}
          startupProbe:                # allows five minutes for loading a large snapshot
            httpGet: { path: /livez, port: admin, scheme: {{ $scheme }} }
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 300
          readinessProbe:
            httpGet: { path: /readyz, port: admin, scheme: {{ $scheme }} }
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 1
          livenessProbe:
            httpGet: { path: /livez, port: admin, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 5
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:                # whole volumes, because the kubelet does not update a subPath
            - { name: policy, mountPath: /etc/stint, readOnly: true }
            - { name: secret, mountPath: /run/secrets/stint, readOnly: true }
            {{- if .Values.tls.secretName }}
            - { name: tls, mountPath: /run/secrets/tls, readOnly: true }
            {{- end }}
            {{- if .Values.persistence.enabled }}
            - { name: data, mountPath: /data }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: policy
          configMap:
            name: {{ .Values.existingConfigMap.name | default (printf "%s-policy" $name) | quote }}
        - name: secret
          secret:
            secretName: {{ .Values.auth.existingSecret | default $name | quote }}
            defaultMode: 0440          # readable by fsGroup, not world-readable
        {{- with .Values.tls.secretName }}
        - name: tls
          secret:
            secretName: {{ quote . }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.persistence.size }}
  {{- end }}

{{- include "stint.validate" . }}
{{- $name := include "stint.name" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "stint.metadata" (dict "root" . "name" $name "annotations" .Values.annotations) | nindent 2 }}
spec:
  serviceName: {{ $name }}-peers
  {{- with include "stint.replicas" . }}
  replicas: {{ . }}
  {{- end }}
  podManagementPolicy: Parallel        # an unschedulable pod must not block the others
  {{- with include "stint.fields" (list .Values "minReadySeconds" "revisionHistoryLimit" "updateStrategy") }}
  {{- . | nindent 2 }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "stint.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "stint.podLabels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ include "stint.gracePeriod" . }}            # must exceed --leave-timeout
      {{- with include "stint.serviceAccountName" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: {{ (.Values.serviceAccount).automount | default false }}
      {{- include "stint.sharedPodFields" . | nindent 6 }}
      {{- with include "stint.fields" (list .Values "dnsConfig" "hostAliases" "priorityClassName") }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        {{- $own := dict "labelSelector" (dict "matchLabels" (include "stint.selector" $ | fromYaml)) }}
        {{- list (ternary . (merge $own .) (hasKey . "labelSelector")) | toYaml | nindent 8 }}
        {{- end }}
      {{- else }}
      {{- if .Values.zoneSpreading.enabled }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ .Values.zoneSpreading.whenUnsatisfiable }}
          labelSelector:
            matchLabels:
              {{- include "stint.selector" . | nindent 14 }}
      {{- end }}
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
      {{- with .Values.extraInitContainers }}
      initContainers:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: stint
          image: {{ include "stint.image" . | quote }}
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
            {{- $extraNames := list }}
            {{- range .Values.extraEnv }}
            {{- $extraNames = append $extraNames .name }}
            {{- end }}
            {{- if not (has "STINT_WAIT_FOR_POLICIES" $extraNames) }}
            - name: STINT_WAIT_FOR_POLICIES  # all pods read one ConfigMap, so a policy that it lacks was removed
              value: "false"
            {{- end }}
            {{- if not .Values.persistence.enabled }}
            - name: STATE_DIRECTORY    # unlike --data=off, this yields to STINT_DATA
              value: "off"
            {{- end }}
            {{- $execToken := dig "execToken" "ops" .Values.auth }}
            {{- if and $execToken (not (has "STINT_TOKEN" $extraNames)) }}
            - name: STINT_TOKEN        # for commands such as `kubectl exec … -- stint members`
              valueFrom:
                {{- if .Values.auth.existingSecret }}
                secretKeyRef: { name: {{ quote .Values.auth.existingSecret }}, key: exec-token, optional: true }
                {{- else }}
                secretKeyRef: { name: {{ $name }}-token-{{ $execToken }}, key: token, optional: true }
                {{- end }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom:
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
          {{- include "stint.probes" . | trim | nindent 10 }}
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
            {{- include "stint.regionMount" . }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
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
        {{- include "stint.regionVolume" . }}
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

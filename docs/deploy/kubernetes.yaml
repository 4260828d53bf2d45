# A three-node Stint cluster. See docs/guides/kubernetes.md for instructions.
# Generated from the Helm chart by "make manifest". Edit a copy, or change the chart.
# The nodes reload these files when they change.
apiVersion: v1
kind: ConfigMap
metadata:
  name: stint-policy
  labels:
    app: stint
    app.kubernetes.io/instance: stint
    app.kubernetes.io/name: stint
data:
  policy.yaml: |
    # Each client IP address gets 600 requests and 10 logins per minute. Validate changes with `stint policy check`.
    name: api
    client_ip:
      # Your gateways and HTTP load balancers, or [] if clients connect directly.
      trusted_proxies: []
    key: [ip]
    rules:
      all:   { limits: 600/1m }
      login: { match: POST /login, limits: 10/1m }
---
# Restrict who can connect, in addition to the tokens and the cluster secret.
# Kubernetes always admits its own probes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: stint
  labels:
    app: stint
    app.kubernetes.io/instance: stint
    app.kubernetes.io/name: stint
spec:
  podSelector:
    matchLabels:
      app: stint
  policyTypes: [Ingress]
  ingress:
    - from:                            # callers
        - podSelector: {}
      ports:
        - { port: checks }
        - { port: grpc }
    - from:                            # other Stint nodes
        - podSelector:
            matchLabels:
              app: stint
      ports:
        - { port: peers }
        - { port: gossip }
        - { port: gossip-udp, protocol: UDP }
    - from:                            # Prometheus
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
          podSelector:
            matchLabels:
              app.kubernetes.io/name: prometheus
      ports:
        - { port: admin }
---
# Limit how many pods are evicted at a time when Kubernetes nodes are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: stint
  labels:
    app: stint
    app.kubernetes.io/instance: stint
    app.kubernetes.io/name: stint
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: stint
---
# The Service for checks.
apiVersion: v1
kind: Service
metadata:
  name: stint
  labels:
    app: stint
    app.kubernetes.io/instance: stint
    app.kubernetes.io/name: stint
spec:
  selector:
    app: stint
  ports:
    - { name: checks, port: 7070, targetPort: checks }
    - { name: grpc, port: 7074, targetPort: grpc, appProtocol: kubernetes.io/h2c }
---
# The headless Service for Stint's clients. Its name resolves to all ready pods, so a client can send each
# check to the pod that holds its key.
apiVersion: v1
kind: Service
metadata:
  name: stint-nodes
  labels:
    app: stint
    app.kubernetes.io/instance: stint
    app.kubernetes.io/name: stint
spec:
  clusterIP: None
  selector:
    app: stint
  ports:
    - { name: checks, port: 7070, targetPort: checks }
---
# The headless Service for peer discovery. A pod becomes ready only after it has found the others, so
# the name must also resolve to pods that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: stint-peers
  labels:
    app: stint
    app.kubernetes.io/instance: stint
    app.kubernetes.io/name: stint
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: stint
  ports:
    - { name: peers, port: 7071, targetPort: peers }
    - { name: gossip, port: 7072, targetPort: gossip }
    - { name: gossip-udp, port: 7072, targetPort: gossip-udp, protocol: UDP }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: stint
  labels:
    app: stint
    app.kubernetes.io/instance: stint
    app.kubernetes.io/name: stint
spec:
  serviceName: stint-peers
  replicas: 3
  podManagementPolicy: Parallel        # an unschedulable pod must not block the others
  selector:
    matchLabels:
      app: stint
  template:
    metadata:
      labels:
        app: stint
        app.kubernetes.io/instance: stint
        app.kubernetes.io/name: stint
    spec:
      terminationGracePeriodSeconds: 30            # must exceed --leave-timeout
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65534
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65534
        runAsNonRoot: true
        runAsUser: 65534
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: stint
      affinity:
        # Not a second spread constraint, which would have no effect on nodes without a zone label.
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app: stint
      containers:
        - name: stint
          image: "stint:latest"
          imagePullPolicy: IfNotPresent
          args:
            - serve
            - --bind=0.0.0.0
            - --admin-bind=0.0.0.0
            - --join=stint-peers
            - "--policy=/etc/stint/policy.yaml"
            - --secret-file=/run/secrets/stint/secret
            - --token-file=/run/secrets/stint/tokens
            - --reload-interval=2s
            - --leave-timeout=28s
            - --data=/data
            - --grpc
          env:
            - name: STINT_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: STINT_ADVERTISE
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: STINT_ZONE         # empty before Kubernetes 1.35, which copies this label from the node
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - name: STINT_WAIT_FOR_POLICIES  # all pods read one ConfigMap, so a policy that it lacks was removed
              value: "false"
            - name: STINT_TOKEN        # for commands such as `kubectl exec … -- stint members`
              valueFrom:
                secretKeyRef: { name: "stint", key: exec-token, optional: true }
          ports:
            - { name: checks, containerPort: 7070 }
            - { name: peers, containerPort: 7071 }
            - { name: gossip, containerPort: 7072 }
            - { name: gossip-udp, containerPort: 7072, protocol: UDP }
            - { name: admin, containerPort: 7073 }
            - { name: grpc, containerPort: 7074 }
          livenessProbe:
            httpGet:
              path: /livez
              port: admin
              scheme: HTTP
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            failureThreshold: 5
            httpGet:
              path: /readyz
              port: admin
              scheme: HTTP
            periodSeconds: 1
            timeoutSeconds: 2
          startupProbe:
            failureThreshold: 300
            httpGet:
              path: /livez
              port: admin
              scheme: HTTP
            periodSeconds: 1
            timeoutSeconds: 2
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 250m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:                # whole volumes, because the kubelet does not update a subPath
            - { name: policy, mountPath: /etc/stint, readOnly: true }
            - { name: secret, mountPath: /run/secrets/stint, readOnly: true }
            - { name: data, mountPath: /data }
      volumes:
        - name: policy
          configMap:
            name: "stint-policy"
        - name: secret
          secret:
            secretName: "stint"
            defaultMode: 0440          # readable by fsGroup, not world-readable
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: "1Gi"

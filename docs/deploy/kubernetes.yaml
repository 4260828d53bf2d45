# A three-node Stint cluster. See README.md in this directory for instructions.
apiVersion: v1
kind: ConfigMap
metadata:
  name: stint-policy
  labels: { app: stint }
data:
  policy.yaml: |
    # Each client IP address gets 600 requests and 10 logins per minute. Validate changes with `stint policy check`.
    name: api
    client_ip:
      trusted_proxies: [private]       # your proxies and load balancers
    key: [ip]
    rules:
      all:   { limits: 600/1m }
      login: { match: POST /login, limits: 10/1m }
---
# The Service for callers in this namespace: http://stint:7070/v1/check over HTTP, and stint:7074 for
# Envoy and other gRPC clients.
apiVersion: v1
kind: Service
metadata:
  name: stint
  labels: { app: stint }
spec:
  selector: { app: stint }
  ports:
    - { name: checks, port: 7070, targetPort: checks }
    - { name: grpc, port: 7074, targetPort: grpc, appProtocol: kubernetes.io/h2c }
---
# The headless Service for peer discovery. A pod becomes ready only after it has found the others, so
# the name must also resolve to pods that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: stint-peers
  labels: { app: stint }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: stint }
  ports:
    - { name: peers, port: 7071, targetPort: peers }
    - { name: gossip, port: 7072, targetPort: gossip }
    - { name: gossip-udp, port: 7072, targetPort: gossip-udp, protocol: UDP }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: stint
  labels: { app: stint }
spec:
  serviceName: stint-peers
  replicas: 3
  podManagementPolicy: Parallel        # an unschedulable pod must not block the others
  selector:
    matchLabels: { app: stint }
  template:
    metadata:
      labels: { app: stint }
    spec:
      terminationGracePeriodSeconds: 30            # must exceed --leave-timeout
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        fsGroup: 65534
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: stint }
      containers:
        - name: stint
          image: stint:latest
          args: [serve]
          env:
            - name: STINT_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: STINT_ADVERTISE
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - { name: STINT_BIND, value: 0.0.0.0 }
            - { name: STINT_ADMIN_BIND, value: 0.0.0.0 }      # for the probes and Prometheus; see the NetworkPolicy
            - { name: STINT_GRPC, value: "true" }
            - { name: STINT_JOIN, value: stint-peers }
            - { name: STINT_POLICY, value: /etc/stint/policy.yaml }
            - { name: STINT_SECRET_FILE, value: /run/secrets/stint/secret }
            - { name: STINT_TOKEN_FILE, value: /run/secrets/stint/tokens }    # the probes need no token
          ports:
            - { name: checks, containerPort: 7070 }
            - { name: peers, containerPort: 7071 }
            - { name: gossip, containerPort: 7072 }
            - { name: gossip-udp, containerPort: 7072, protocol: UDP }
            - { name: admin, containerPort: 7073 }
            - { name: grpc, containerPort: 7074 }
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 1
          livenessProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 10
            timeoutSeconds: 5
          resources:
            requests: { cpu: 250m, memory: 256Mi }
            limits: { memory: 512Mi }                  # the node sizes its counter table to fit
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: policy, mountPath: /etc/stint, readOnly: true }
            - { name: secret, mountPath: /run/secrets/stint, readOnly: true }
      volumes:
        - name: policy
          configMap: { name: stint-policy }
        - name: secret
          secret: { secretName: stint, defaultMode: 0440 }     # readable by fsGroup, not world-readable
---
# Evict at most one pod at a time when Kubernetes nodes are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: stint
  labels: { app: stint }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: stint }
---
# Restrict who can connect, in addition to the tokens and the cluster secret.
# Kubernetes always admits its own probes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: stint
  labels: { app: stint }
spec:
  podSelector:
    matchLabels: { app: stint }
  policyTypes: [Ingress]
  ingress:
    - from:                                        # checks: any pod in this namespace
        - podSelector: {}
      ports:
        - { port: checks }
        - { port: grpc }
    - from:                                        # traffic between Stint nodes
        - podSelector:
            matchLabels: { app: stint }
      ports:
        - { port: peers }
        - { port: gossip }
        - { port: gossip-udp, protocol: UDP }
    - from:                                        # metrics: Prometheus
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: monitoring }
          podSelector:
            matchLabels: { app.kubernetes.io/name: prometheus }
      ports:
        - { port: admin }

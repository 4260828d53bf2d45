# The values of the Stint chart. docs/guides/kubernetes.md explains how to use them.

# serve: your proxy or services call Stint for decisions.
# proxy: Stint is also a reverse proxy in front of proxy.backends.
mode: serve

# null leaves the number to `kubectl scale` or to an autoscaler of your own.
replicaCount: 3

# A HorizontalPodAutoscaler. replicaCount then has no effect.
autoscaling:
  enabled: false
  minReplicas: 3
  maxReplicas: 10
  targetCPUUtilizationPercentage: 80
  # Replaces the CPU target. Memory is no measure of load, because a node sizes itself to its limit.
  metrics: []
  behavior: {}

# The name of the StatefulSet and the Service, and the prefix of all other names. The default is the
# release's name, followed by -stint unless it contains that word.
fullnameOverride: ""
# Replaces the word stint in that default.
nameOverride: ""
# The default is the release's namespace.
namespaceOverride: ""
# For every object. The labels are also for the pods.
commonLabels: {}
commonAnnotations: {}
# For the StatefulSet.
annotations: {}

# Build the image with `make image`, and push it to a registry that your cluster can pull from.
image:
  # Optional, in front of the repository. The chart reads no `global` values.
  registry: ""
  repository: stint
  # An empty string stands for the chart's appVersion.
  tag: latest
  # Pins the image, as in sha256:…. It takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The text of each policy, by name: --set-file policies.api=api.yaml. Without any, each client IP
# address gets 600 requests and 10 logins per minute. A changed policy needs no restart.
policies: {}
# Only for that sample policy: the addresses or CIDR ranges of the gateways that report a client's
# address, such as the pods of an ingress controller. Write [] if clients connect directly.
# Every pod in a listed range can pose as any client.
trustedProxies: null
# The text of each table that the policies refer to, by file name.
tables: {}
# Read the policies and tables from a ConfigMap that you manage, instead of from the two values above.
existingConfigMap:
  name: ""
  # The keys that are policies.
  policies: [policy.yaml]
# How often a node looks for changed policies, tables, tokens and cluster secrets.
reloadInterval: 2s

# More flags of `stint serve` or `stint proxy`, such as `failure-mode: deny`. See docs/reference/settings.md.
settings: {}

# Before an installation or an upgrade changes anything, a Job checks the settings, policies
# and tables of these values with the new image.
validation:
  enabled: true
  # The default is `resources`.
  resources: {}
  # Set it if the image's pull secret belongs to a ServiceAccount. That must exist before the release.
  serviceAccountName: ""
  podLabels: {}
  podAnnotations: {}

# The pod of `helm test`.
tests:
  enabled: true
  # A Secret whose key `token` is a token with the role check. The default is a generated token, or
  # the key `exec-token` of auth.existingSecret.
  tokenSecret: ""
  # More flags of `stint selftest`, such as --tls-server-name=api.example.com.
  extraArgs: []
  podLabels: {}
  podAnnotations: {}

# How long a pod may take to stop. Requests in flight can use all but the last 10 seconds, in which the
# node hands off its counters. The default is 30, and a proxy waits up to 10 minutes for its requests.
terminationGracePeriodSeconds: null

proxy:
  # The URLs of your API, such as http://shop:3000.
  backends: []
  # The Service NAME-proxy. It exposes only the proxy's port.
  service:
    type: ClusterIP
    port: 80
    labels: {}
    annotations: {}
    # For NodePort and LoadBalancer. Local preserves the client's IP address.
    externalTrafficPolicy: Local
    # These fields are passed to the Service if they are set.
    nodePort: null
    loadBalancerClass: ""
    loadBalancerIP: ""
    loadBalancerSourceRanges: []
    ipFamilyPolicy: ""
    sessionAffinity: ""
    trafficDistribution: ""

# The next two lead to the Service NAME-proxy, or with mode serve to the Service for checks. Admit
# their controller with networkPolicy.proxyFrom or checksFrom.
ingress:
  enabled: false
  className: ""
  labels: {}
  annotations: {}
  # For example [{ host: api.example.com, paths: [{ path: /, pathType: Prefix }] }]. paths is optional.
  hosts: []
  tls: []
# It needs the Gateway API.
httpRoute:
  enabled: false
  labels: {}
  annotations: {}
  parentRefs: []
  hostnames: []
  # The default matches every request. The chart adds backendRefs to each rule that has none and is no redirect.
  rules: []

# The Service NAME, for checks. It is always of type ClusterIP.
service:
  labels: {}
  annotations: {}
  ipFamilyPolicy: ""
  trafficDistribution: ""
# gRPC on port 7074, for Envoy and gubernator clients.
grpc:
  enabled: true
# The Redis protocol on port 7075.
resp:
  enabled: false

auth:
  # The roles of each token, by name. The chart generates each token once, and stores it in the Secret
  # NAME-token-TOKENNAME. An empty string revokes a token.
  tokens:
    api: check
    prometheus: read
    ops: admin
  # The token of commands in a pod, such as `kubectl exec stint-0 -- stint members`. Whoever may exec
  # into a pod gets its roles. An empty string gives the pods no token.
  execToken: ops
  # Use a Secret with the keys `secret`, `tokens` and optionally `exec-token`, and generate nothing.
  # Set this if the chart is rendered without access to the cluster, as by `helm template` and Argo CD.
  existingSecret: ""
  # Generate secrets even without access to the cluster, for a preview. Each rendering has other ones.
  generateOffline: false

# Stint does not call Kubernetes. The default is the namespace's default ServiceAccount.
serviceAccount:
  create: false
  # With create, the default is NAME.
  name: ""
  labels: {}
  annotations: {}
  # Mount its token, for a sidecar.
  automount: false

tls:
  # Serve TLS with the certificate in this Secret of type kubernetes.io/tls.
  secretName: ""

# Count limits together with the releases in other regions. See docs/guides/regions.md.
regions:
  # The name of this region.
  name: ""
  # The https URL of each region's check port, by name. It may include this region.
  others: {}
  # A Secret with the keys `token` and `hash-key`, which are the same in all regions.
  secretName: ""
  # Use the key `hash-key` of that Secret, even if `others` is empty. It cannot change in a running release.
  hashKey: true
  # Verify the other regions with the key `ca.crt` of that Secret, instead of the image's CAs.
  privateCA: false
  # The tokens that other regions may send, each as sha256:…. With auth.existingSecret, list them there.
  tokenHashes: []
  # The `from` entries of the NetworkPolicy rule that admits other regions to the check port.
  from: []
  # The Service NAME-regions, of type LoadBalancer. Annotations can make it internal.
  service:
    enabled: false
    annotations: {}

# A volume for each pod, so that counters, overrides and usage survive when all pods stop at once.
# Kubernetes does not allow a change of these values after the installation.
persistence:
  enabled: true
  # With 2Gi, the usage history of 10,000 busy customers has room for its full two years.
  size: 1Gi
  # The default is the cluster's default class.
  storageClass: ""

# A node sizes its counter table to fit the memory limit.
resources:
  requests: { cpu: 250m, memory: 256Mi }
  limits: { memory: 512Mi }

zoneSpreading:
  enabled: true
  # DoNotSchedule makes an even spread mandatory. Every Kubernetes node then needs a zone label.
  whenUnsatisfiable: ScheduleAnyway
# Replaces the constraint of zoneSpreading. An entry without a labelSelector selects the release's pods.
topologySpreadConstraints: []
# The default prefers a different Kubernetes node for each pod.
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
  # Replaces maxUnavailable.
  minAvailable: null
  unhealthyPodEvictionPolicy: ""

# Fields to merge into each probe, or `enabled: false`. The defaults:
#   startupProbe:    /livez,  periodSeconds: 1,  timeoutSeconds: 2, failureThreshold: 300
#   readinessProbe:  /readyz, periodSeconds: 1,  timeoutSeconds: 2, failureThreshold: 5
#   livenessProbe:   /livez,  periodSeconds: 10, timeoutSeconds: 5
# During a rollout, Kubernetes replaces an unready pod out of turn, so keep readiness tolerant.
startupProbe: {}
readinessProbe: {}
livenessProbe: {}

# These fields are passed to the StatefulSet or its pods if they are set.
updateStrategy: {}
minReadySeconds: null
revisionHistoryLimit: null
dnsConfig: {}
hostAliases: []

# Each list has the `from` entries of a NetworkPolicy rule. An empty list admits nobody.
networkPolicy:
  enabled: true
  # Who can send checks.
  checksFrom:
    - podSelector: {}
  # Who can reach the admin port. Probes and `kubectl port-forward` need no rule.
  adminFrom:
    - namespaceSelector:
        matchLabels: { kubernetes.io/metadata.name: monitoring }
      podSelector:
        matchLabels: { app.kubernetes.io/name: prometheus }
  # Who can reach the proxy's port. The default is every pod of the cluster for a Service of type
  # ClusterIP, and every address for the other types.
  proxyFrom: null

# The next two need the Prometheus Operator. Set the labels that your Prometheus selects.
podMonitor:
  enabled: false
  labels: {}
  interval: 15s
  # A Secret whose key `token` is a token with the role read. The default is NAME-token-prometheus.
  tokenSecret: ""
  # With tls.secretName, how Prometheus verifies the certificate. The default trusts ca.crt of that
  # Secret, and expects the name NAME.NAMESPACE.svc.
  tlsConfig: {}
prometheusRule:
  enabled: false
  labels: {}
# A ConfigMap for Grafana's dashboard sidecar. The dashboard needs the rules of prometheusRule.
grafanaDashboard:
  enabled: false
  labels: { grafana_dashboard: "1" }
  annotations: {}

podLabels: {}
podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65534
  runAsGroup: 65534
  fsGroup: 65534
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

# For example, a webhook's signing secret or a backend's CA.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
extraContainers: []
extraInitContainers: []
# More objects of the release, as maps or as text. They can contain templates.
extraObjects: []

# The defaults of the chart of 0.10.0.
mode: serve
replicaCount: 3
autoscaling:
  enabled: false
  minReplicas: 3
  maxReplicas: 10
  targetCPUUtilizationPercentage: 80
  metrics: []
  behavior: {}
fullnameOverride: ""
nameOverride: ""
namespaceOverride: ""
commonLabels: {}
commonAnnotations: {}
annotations: {}
image:
  registry: ""
  repository: stint
  tag: latest
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []
policies: {}
tables: {}
existingConfigMap:
  name: ""
  policies: [policy.yaml]
reloadInterval: 2s
settings: {}
validation:
  enabled: true
  resources: {}
  serviceAccountName: ""
  podLabels: {}
  podAnnotations: {}
tests:
  enabled: true
  tokenSecret: ""
  extraArgs: []
  podLabels: {}
  podAnnotations: {}
terminationGracePeriodSeconds: null
leaveTimeoutSeconds: null
proxy:
  backends: []
  service:
    type: ClusterIP
    port: 80
    labels: {}
    annotations: {}
    externalTrafficPolicy: Local
    nodePort: null
    loadBalancerClass: ""
    loadBalancerIP: ""
    loadBalancerSourceRanges: []
    ipFamilyPolicy: ""
    sessionAffinity: ""
    trafficDistribution: ""
ingress:
  enabled: false
  className: ""
  labels: {}
  annotations: {}
  hosts: []
  tls: []
httpRoute:
  enabled: false
  labels: {}
  annotations: {}
  parentRefs: []
  hostnames: []
  rules: []
service:
  labels: {}
  annotations: {}
  ipFamilyPolicy: ""
  trafficDistribution: ""
grpc:
  enabled: true
resp:
  enabled: false
auth:
  tokens:
    api: check
    prometheus: read
    ops: admin
  execToken: ops
  existingSecret: ""
  generateOffline: false
serviceAccount:
  create: false
  name: ""
  labels: {}
  annotations: {}
  automount: false
tls:
  secretName: ""
regions:
  name: ""
  others: {}
  secretName: ""
  hashKey: true
  privateCA: false
  tokenHashes: []
  from: []
  service:
    enabled: false
    annotations: {}
persistence:
  enabled: true
  size: 1Gi
  storageClass: ""
resources:
  requests: { cpu: 250m, memory: 256Mi }
  limits: { memory: 512Mi }
zoneSpreading:
  enabled: true
  whenUnsatisfiable: ScheduleAnyway
topologySpreadConstraints: []
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
  minAvailable: null
  unhealthyPodEvictionPolicy: ""
startupProbe: {}
readinessProbe: {}
livenessProbe: {}
updateStrategy: {}
minReadySeconds: null
revisionHistoryLimit: null
dnsConfig: {}
hostAliases: []
networkPolicy:
  enabled: true
  checksFrom:
    - podSelector: {}
  adminFrom:
    - namespaceSelector:
        matchLabels: { kubernetes.io/metadata.name: monitoring }
      podSelector:
        matchLabels: { app.kubernetes.io/name: prometheus }
  proxyFrom: null
podMonitor:
  enabled: false
  labels: {}
  interval: 15s
  tokenSecret: ""
  tlsConfig: {}
prometheusRule:
  enabled: false
  labels: {}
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
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
extraContainers: []
extraInitContainers: []
extraObjects: []

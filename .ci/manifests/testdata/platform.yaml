# Turns on the options for fitting the chart into a platform.
mode: proxy
namespaceOverride: edge
commonLabels: { team: platform, app: ignored }
commonAnnotations: { example.com/owner: platform }
annotations: { example.com/reload: "true" }
image:
  registry: registry.example.com/
  tag: null
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
autoscaling: { enabled: true, minReplicas: 4, behavior: { scaleDown: { stabilizationWindowSeconds: 600 } } }
serviceAccount: { create: true, annotations: { example.com/role: limits } }
service: { labels: { tier: internal }, trafficDistribution: PreferSameZone }
proxy:
  backends: [http://shop:3000]
  service:
    type: LoadBalancer
    port: 8000
    nodePort: 30080
    loadBalancerClass: example.com/nlb
    loadBalancerIP: 192.0.2.10
    loadBalancerSourceRanges: [192.0.2.0/24]
trustedProxies: [10.244.7.0/24]
ingress:
  enabled: true
  className: public
  hosts: [{ host: api.example.com }, { host: "*.example.com", paths: [{ path: /v2, pathType: Exact }] }]
  tls: [{ hosts: [api.example.com], secretName: external-ingress }]
httpRoute:
  enabled: true
  parentRefs: [{ name: public, namespace: gateways }]
  hostnames: [api.example.com]
  rules:
    - { matches: [{ path: { type: PathPrefix, value: /v1 } }], timeouts: { request: 30s } }
    - { filters: [{ type: RequestRedirect, requestRedirect: { hostname: example.com } }] }
podDisruptionBudget: { minAvailable: 75%, unhealthyPodEvictionPolicy: AlwaysAllow }
topologySpreadConstraints: [{ maxSkew: 2, topologyKey: rack, whenUnsatisfiable: DoNotSchedule }]
readinessProbe: { periodSeconds: 3 }
terminationGracePeriodSeconds: 120
updateStrategy: { type: OnDelete }
minReadySeconds: 5
revisionHistoryLimit: 0
dnsConfig: { options: [{ name: ndots, value: "2" }] }
hostAliases: [{ ip: 192.0.2.20, hostnames: [shop] }]
extraEnv: [{ name: STINT_USAGE_KEYS, valueFrom: { secretKeyRef: { name: external-env, key: keys } } }]
extraEnvFrom: [{ configMapRef: { name: external-env } }]
extraInitContainers: [{ name: prepare, image: prepare }]
extraContainers: [{ name: sidecar, image: sidecar }]
extraObjects:
  - { apiVersion: v1, kind: ConfigMap, metadata: { name: "{{ .Release.Name }}-map" } }
  - |
    apiVersion: v1
    kind: ConfigMap
    metadata:
      name: {{ .Release.Name }}-text

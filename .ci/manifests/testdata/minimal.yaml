# Turns off every option of the chart.
replicaCount: 1
existingConfigMap: { name: external-policy, policies: [api.yaml] }
auth: { existingSecret: external-auth }
grpc: { enabled: false }
persistence: { enabled: false }
zoneSpreading: { enabled: false }
podDisruptionBudget: { enabled: false }
networkPolicy: { enabled: false }

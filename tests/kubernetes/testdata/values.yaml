# Sets the values that no scenario runs with, so that the API server at least validates the result.
fullnameOverride: store
clusterDomain: cluster.test
imagePullSecrets: [{name: registry}]
tls: {nodeSecret: nodes, rootSecret: administrator, rootInPods: true}
hooks: {allowFewerZones: true, podLabels: {sidecar: none}, podAnnotations: {inject: disabled}}
persistence: {size: 1Ti, storageClass: fast}
antiAffinity: preferred
nodeAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: Exists}]}]
nodeSelector: {pool: storage}
tolerations: [{key: dedicated, operator: Exists}]
priorityClassName: high
http: {enabled: true, allowedHosts: [kv.example.com]}
clientService: {enabled: true, type: LoadBalancer, annotations: {internal: "true"}}
backup: {to: /backups}
config: {max-value-bytes: 8388608, balance: off, leader-leases: on, previous-values: off, audit-keys: false, log-format: json}
serviceAccountName: backups
podLabels: {team: storage}
podAnnotations: {prometheus.io/port: "7481"}
extraEnv: [{name: TZ, value: UTC}]
extraVolumes: [{name: backups, persistentVolumeClaim: {claimName: backups}}]
extraVolumeMounts: [{name: backups, mountPath: /backups}]

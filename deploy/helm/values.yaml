# docs/operate/kubernetes.md explains how to install, upgrade and scale a cluster.

# The name of the StatefulSet and its Service. The default is the name of the release, followed by
# "-ringfort" unless it contains that word. It cannot change, because it names the volumes.
fullnameOverride: ""
clusterDomain: cluster.local

image:
  repository: ringfort
  tag: "" # The default is the chart's appVersion.
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of nodes. Change it with helm upgrade, which drains nodes before it stops them.
replicas: 3

init:
  # This applies to a new cluster. Change it later with kvctl cluster replication-factor.
  replicationFactor: 3
  # Delete the Job that forms the cluster when it has finished. This is for rendered manifests.
  deleteFinishedJob: false

tls:
  # Without mutual TLS, anyone who can reach a pod has full access.
  enabled: true
  nodeSecret: "" # The default is NAME-node. It holds node.crt, node.key, ca.crt and gossip.key.
  rootSecret: "" # The default is NAME-root. It holds user.crt, user.key and ca.crt.
  # Mount the root certificate in the nodes' pods, so that kubectl exec can run kvctl there.
  # Anyone who may exec into a pod can then copy its key, read all data and administer the cluster.
  rootInPods: false

# These cannot change after the installation.
persistence:
  size: 20Gi
  storageClass: "" # The default is the cluster's default class.

zones:
  # Spread the pods over zones, and pass each pod's zone to its node.
  enabled: false
  # The pod label that holds the zone. The default is topology.kubernetes.io/zone, which
  # Kubernetes 1.35 and later copy from the worker.
  podLabel: ""

# Whether pods must run on different workers: "required" or "preferred".
antiAffinity: required
nodeAffinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""

podDisruptionBudget:
  enabled: true
  # Make rolling updates wait too while any pod is not ready. This is recommended, but needs
  # Kubernetes 1.30 and the permission to create a ValidatingAdmissionPolicy, which is cluster-wide.
  coverRollouts: false

http:
  enabled: false # port 7601
  allowedHosts: [] # further host names, such as that of an Ingress; the admin listener accepts them too
redis:
  enabled: false # port 7701
redisCluster:
  enabled: false # port 7801
redisSentinel:
  enabled: false # port 7901; needs redis.enabled
etcd:
  enabled: false # port 7201

# A Service, NAME-client, that balances HTTP, plain Redis and etcd connections over the ready pods.
# A pod that is cut off from the cluster is not ready.
clientService:
  enabled: false
  type: ClusterIP
  annotations: {}

backup:
  # A location such as s3://bucket/prefix. If it is empty, the chart leaves the schedule as it is.
  to: ""
  every: 1h
  keep: 30d # Whole hours, days or weeks. An empty value keeps all backups.
  continuous: false
  # A Secret whose entries, such as AWS_ACCESS_KEY_ID, become variables of the nodes.
  credentialsSecret: ""
  extraArgs: [] # further flags of kvctl backup schedule set, such as --rate=50MiB

hooks:
  # Without hooks, you run kvctl cluster scale and kvctl backup schedule set yourself.
  enabled: true
  # Refuse to upgrade an unhealthy cluster, in which stopping one more pod could cost a quorum.
  requireHealthy: true
  # Scale down even if the remaining nodes cannot spread a shard over as many zones as before.
  allowFewerZones: false
  # Kubernetes ends a hook after this time, even if Helm has stopped waiting. Match it to --timeout.
  deadlineSeconds: 3600
  # These apply to the pods of all Jobs. Use them to turn off sidecars, which keep a Job running.
  podLabels: {}
  podAnnotations: {}
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}

# Further flags of kvnode without their dashes, such as {log-format: json}.
config: {}

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}
terminationGracePeriodSeconds: 60 # This must be longer than --stop-timeout.

serviceAccountName: "" # an existing account for the nodes, such as one with a cloud identity
podLabels: {}
podAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

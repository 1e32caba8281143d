# Three nodes on Kubernetes. Set image to where you have pushed the image from make dist. Then
# create certificates for the names of the service and the pods, which include the namespace:
#
#   NS=default
#   kvctl cert create --hosts ringfort
#   kvctl cert node ringfort --hosts "ringfort,ringfort.$NS,ringfort.$NS.svc,ringfort.$NS.svc.cluster.local,*.ringfort,*.ringfort.$NS.svc"
#   kubectl -n $NS create secret generic ringfort-node --from-file=certs/ringfort
#   kubectl -n $NS create secret generic ringfort-root --from-file=certs/root
#   kubectl -n $NS apply -f deploy/kubernetes.yaml
#
# Clients in any namespace use the endpoint ringfort.$NS.svc:7401 and a certificate from
# kvctl cert user NAME. If a running cluster's certificate lacks these names, issue it again and
# update the secret ringfort-node before you apply this file.
#
# The HTTP API and the Redis ports are off. To enable them, remove the marker from the lines
# below that have one, or only from those of the ports that you need:
#
#   sed 's/#ports //' deploy/kubernetes.yaml | kubectl -n $NS apply -f -
apiVersion: v1
kind: Service
metadata:
  name: ringfort
spec:
  clusterIP: None
  publishNotReadyAddresses: true # nodes must find each other before they are ready
  selector: {app: ringfort}
  ports:
    - {name: grpc, port: 7401}
    - {name: gossip, port: 7501}
    - {name: gossip-udp, port: 7501, protocol: UDP}
    #ports - {name: http, port: 7601}
    #ports - {name: redis, port: 7701}
    #ports - {name: redis-cluster, port: 7801}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ringfort
spec:
  serviceName: ringfort
  replicas: 3
  podManagementPolicy: Parallel # all pods must be running to form the cluster
  selector: {matchLabels: {app: ringfort}}
  template:
    metadata:
      labels: {app: ringfort}
    spec:
      terminationGracePeriodSeconds: 60 # must be longer than --stop-timeout
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector: {matchLabels: {app: ringfort}}
              topologyKey: kubernetes.io/hostname
      containers:
        - name: kvnode
          image: ringfort:0.4.0-dev
          args:
            - --name=$(POD_NAME)
            - --data-dir=/data
            - --certs=/certs
            - --listen=0.0.0.0:7401
            # Clients connect to each node by this name, so it must resolve in their namespaces.
            - --advertise=$(POD_NAME).ringfort.$(POD_NAMESPACE).svc:7401
            - --gossip-listen=0.0.0.0:7501
            # The DNS record of a new pod may be missing or stale. The brackets allow IPv6.
            - --advertise-gossip=[$(POD_IP)]:7501
            - --admin-listen=0.0.0.0:7481
            - --join=ringfort-0.ringfort:7401,ringfort-1.ringfort:7401,ringfort-2.ringfort:7401
            #ports - --http-listen=0.0.0.0:7601
            # The HTTP API rejects requests for other names. Add those of an Ingress or a load balancer.
            #ports - --http-allowed-hosts=ringfort,ringfort.$(POD_NAMESPACE),ringfort.$(POD_NAMESPACE).svc,ringfort.$(POD_NAMESPACE).svc.cluster.local,$(POD_NAME).ringfort
            #ports - --redis-listen=0.0.0.0:7701
            #ports - --redis-cluster-listen=0.0.0.0:7801
            # Redirects name the pod, because its IP address is not in the certificate.
            #ports - --advertise-redis-cluster=$(POD_NAME).ringfort.$(POD_NAMESPACE).svc:7801
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          ports:
            - {name: grpc, containerPort: 7401}
            - {name: gossip, containerPort: 7501}
            - {name: gossip-udp, containerPort: 7501, protocol: UDP}
            - {name: admin, containerPort: 7481}
            #ports - {name: http, containerPort: 7601}
            #ports - {name: redis, containerPort: 7701}
            #ports - {name: redis-cluster, containerPort: 7801}
          # The pod is not ready until its replicas have caught up, so a rolling update and the
          # disruption budget wait for that. It can take indefinitely long before the cluster is
          # initialized, or if a replica needs a snapshot; a lower threshold would restart the pod.
          startupProbe: {httpGet: {path: /shards, port: admin, scheme: HTTPS}, periodSeconds: 2, failureThreshold: 1000000}
          readinessProbe: {httpGet: {path: /readyz, port: admin, scheme: HTTPS}, periodSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: admin, scheme: HTTPS}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 2Gi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: certs, mountPath: /certs, readOnly: true}
      volumes:
        - {name: certs, secret: {secretName: ringfort-node, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ringfort
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: ringfort}}
---
# Initializes the cluster. The job is idempotent: it does not change an existing cluster.
apiVersion: batch/v1
kind: Job
metadata:
  name: ringfort-init
spec:
  backoffLimit: 100
  template:
    spec:
      restartPolicy: OnFailure
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}
      containers:
        - name: kvctl
          image: ringfort:0.4.0-dev
          command: [/bin/kvctl]
          args: [cluster, init, --wait, --timeout=10m, "--endpoints=ringfort-0.ringfort:7401", --certs=/certs]
          env:
            - {name: HOME, value: /tmp}
          volumeMounts:
            - {name: certs, mountPath: /certs, readOnly: true}
      volumes:
        - {name: certs, secret: {secretName: ringfort-root, defaultMode: 0440}}

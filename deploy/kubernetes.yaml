# Generated from deploy/helm by make manifest (checksum 0232881ab2fd88d4). Edit only a copy.
#
# Three nodes on Kubernetes, for those who do not use Helm; see docs/operate/kubernetes.md. Set both image
# fields to where you have pushed the image from make dist VERSION=0.10.0. Then create certificates
# for the names of the service and the pods, which include the namespace:
#
#   NS=default
#   kvctl cert create --hosts ringfort
#   kvctl cert node ringfort --hosts "ringfort,ringfort.$NS,ringfort.$NS.svc,ringfort.$NS.svc.cluster.local,*.ringfort,*.ringfort.$NS.svc"
#   kubectl -n $NS create secret generic ringfort-node --from-file=certs/ringfort
#   kubectl -n $NS create secret generic ringfort-root --from-file=certs/root
#   kubectl -n $NS apply -f deploy/kubernetes.yaml
#
# If a running cluster's certificate lacks these names, issue it again and update the secret
# ringfort-node before you apply this file. If it has more than three nodes, set replicas too.
#
# The HTTP, Redis and etcd ports are off. To enable them, remove the marker from the lines
# below that have one, or only from those of the ports that you need:
#
#   sed 's/#ports //' deploy/kubernetes.yaml | kubectl -n $NS apply -f -
#
# To run kvctl with kubectl exec, remove the marker "#root" and its space in the same way. Anyone who
# may exec into a pod can then copy root's key, read all data and administer the cluster.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ringfort
  labels:
    app.kubernetes.io/name: ringfort
    app.kubernetes.io/instance: "ringfort"
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: ringfort}}
---
apiVersion: v1
kind: Service
metadata:
  name: ringfort
  labels:
    app.kubernetes.io/name: ringfort
    app.kubernetes.io/instance: "ringfort"
spec:
  clusterIP: None
  publishNotReadyAddresses: true # Nodes and kvctl must find the pods even while none is ready.
  selector: {app: ringfort}
  ports:
    - {name: grpc, port: 7401}
    - {name: gossip, port: 7501}
    - {name: gossip-udp, port: 7501, protocol: UDP}
    #ports - {name: http, port: 7601}
    #ports - {name: redis, port: 7701}
    #ports - {name: redis-cluster, port: 7801}
    #ports - {name: redis-sentinel, port: 7901}
    #ports - {name: etcd, port: 7201}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ringfort
  labels:
    app.kubernetes.io/name: ringfort
    app.kubernetes.io/instance: "ringfort"
spec:
  serviceName: ringfort
  replicas: 3
  podManagementPolicy: Parallel # No pod becomes ready without a quorum, so all must start together.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector: {matchLabels: {app: ringfort}}
  template:
    metadata:
      labels:
        app: ringfort
        app.kubernetes.io/instance: ringfort
        app.kubernetes.io/name: ringfort
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector: {matchLabels: {app: ringfort}}
              topologyKey: kubernetes.io/hostname
      containers:
        - name: kvnode
          image: ringfort:0.10.0
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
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
            #ports - "--http-allowed-hosts=ringfort,ringfort.$(POD_NAMESPACE),ringfort.$(POD_NAMESPACE).svc,ringfort.$(POD_NAMESPACE).svc.cluster.local,$(POD_NAME).ringfort"
            #ports - --redis-listen=0.0.0.0:7701
            #ports - --redis-cluster-listen=0.0.0.0:7801
            #ports - --advertise-redis-cluster=$(POD_NAME).ringfort.$(POD_NAMESPACE).svc:7801
            #ports - --redis-sentinel-listen=0.0.0.0:7901
            #ports - --etcd-listen=0.0.0.0:7201
            #ports - --advertise-etcd=$(POD_NAME).ringfort.$(POD_NAMESPACE).svc:7201
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            #root - {name: RINGFORT_ENDPOINTS, value: "$(POD_NAME).ringfort.$(POD_NAMESPACE).svc:7401"}
            #root - {name: RINGFORT_CERTS, value: /root-certs}
            #root - {name: RINGFORT_NODE_ADMIN_LISTEN, value: "0.0.0.0:7481"} # for kvctl node ready --local
          ports:
            - {name: grpc, containerPort: 7401}
            - {name: gossip, containerPort: 7501}
            - {name: gossip-udp, containerPort: 7501, protocol: UDP}
            - {name: admin, containerPort: 7481}
            #ports - {name: http, containerPort: 7601}
            #ports - {name: redis, containerPort: 7701}
            #ports - {name: redis-cluster, containerPort: 7801}
            #ports - {name: redis-sentinel, containerPort: 7901}
            #ports - {name: etcd, containerPort: 7201}
          # Liveness is not probed until this succeeds, so it must not wait for other nodes.
          startupProbe: {httpGet: {path: /healthz, port: admin, scheme: HTTPS}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 150}
          # The pod is not ready until its replicas have caught up, so a rolling update and the
          # disruption budget wait for that. From then on it is unready while it is cut off from the
          # cluster, so that clients go to other pods.
          readinessProbe: {httpGet: {path: "/readyz?caught-up&serving", port: admin, scheme: HTTPS}, periodSeconds: 5, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: admin, scheme: HTTPS}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: certs, mountPath: /certs, readOnly: true}
            #root - {name: root-certs, mountPath: /root-certs, readOnly: true}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: certs, secret: {secretName: ringfort-node, defaultMode: 0440}}
        #root - {name: root-certs, secret: {secretName: ringfort-root, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
---
# Forms the cluster, and does not change an existing one.
apiVersion: batch/v1
kind: Job
metadata:
  name: ringfort-init-1
  labels:
    app.kubernetes.io/name: ringfort
    app.kubernetes.io/instance: "ringfort"
spec:
  backoffLimit: 20
  ttlSecondsAfterFinished: 0 # A Job that still exists cannot be applied with another image.
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: ringfort
        app.kubernetes.io/name: ringfort
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: kvctl
          image: ringfort:0.10.0
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          command: [/bin/kvctl]
          args:
            - cluster
            - init
            - --wait
            - --timeout=10m
          env:
            - {name: HOME, value: /tmp}
            - {name: RINGFORT_ENDPOINTS, value: "ringfort-0.ringfort:7401,ringfort-1.ringfort:7401,ringfort-2.ringfort:7401"}
            - {name: RINGFORT_CERTS, value: /root-certs}
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: root-certs, mountPath: /root-certs, readOnly: true}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: root-certs, secret: {secretName: ringfort-root, defaultMode: 0440}}

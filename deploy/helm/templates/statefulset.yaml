{{- /*
serviceName, podManagementPolicy, selector and volumeClaimTemplates are immutable, and must stay as
they are in the released manifests.
*/}}
{{- $name := include "ringfort.name" . }}
{{- $host := printf "$(POD_NAME).%s.$(POD_NAMESPACE).svc" $name }}
{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.enabled }}
{{- $root := and .Values.tls.enabled .Values.tls.rootInPods -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "ringfort.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel # No pod becomes ready without a quorum, so all must start together.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata:
      labels:
        app: {{ $name }}
        {{- merge (include "ringfort.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- include "ringfort.pod" . | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{- toYaml . | nindent 10 }}
        {{- end }}
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector: {matchLabels: {app: {{ $name }}}}
              topologyKey: kubernetes.io/hostname
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                labelSelector: {matchLabels: {app: {{ $name }}}}
                topologyKey: kubernetes.io/hostname
          {{- end }}
      {{- if .Values.zones.enabled }}
      topologySpreadConstraints:
        - labelSelector: {matchLabels: {app: {{ $name }}}}
          topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
      {{- end }}
      containers:
        - name: kvnode
          {{- include "ringfort.container" . | nindent 10 }}
          args:
            - --name=$(POD_NAME)
            - --data-dir=/data
            - {{ ternary "--certs=/certs" "--insecure" .Values.tls.enabled }}
            - --listen=0.0.0.0:7401
            # Clients connect to each node by this name, so it must resolve in their namespaces.
            - --advertise={{ $host }}:7401
            - --gossip-listen=0.0.0.0:7501
            # The DNS record of a new pod may be missing or stale. The brackets allow IPv6.
            - --advertise-gossip=[$(POD_IP)]:7501
            - --admin-listen=0.0.0.0:7481
            - --join={{ include "ringfort.seeds" . }}
            {{- if .Values.zones.enabled }}
            - --zone=$(POD_ZONE)
            {{- end }}
            {{- if .Values.http.enabled }}
            {{- $hosts := list (include "ringfort.serviceHosts" (dict "root" . "namespace" "$(POD_NAMESPACE)")) (print "$(POD_NAME)." $name) }}
            - --http-listen=0.0.0.0:7601
            - {{ concat $hosts .Values.http.allowedHosts | join "," | print "--http-allowed-hosts=" | quote }}
            {{- else if .Values.http.allowedHosts }}
            - {{ join "," .Values.http.allowedHosts | print "--http-allowed-hosts=" | quote }}
            {{- end }}
            {{- if .Values.redis.enabled }}
            - --redis-listen=0.0.0.0:7701
            {{- end }}
            {{- if .Values.redisCluster.enabled }}
            - --redis-cluster-listen=0.0.0.0:7801
            - --advertise-redis-cluster={{ $host }}:7801
            {{- end }}
            {{- if (.Values.redisSentinel).enabled }}
            {{- if not .Values.redis.enabled }}{{ fail "redisSentinel.enabled needs redis.enabled, since clients are sent to that port" }}{{ end }}
            - --redis-sentinel-listen=0.0.0.0:7901
            {{- end }}
            {{- if (.Values.etcd).enabled }}
            - --etcd-listen=0.0.0.0:7201
            - --advertise-etcd={{ $host }}:7201
            {{- end }}
            {{- $switches := list "redis-parallel-pipelines" "insecure" "certs-optional" "audit-keys" "allow-stale-data" "fault-injection" }}
            {{- range $flag, $value := .Values.config }}
            {{- /* YAML reads on and off as booleans, and only toJson prints large numbers in full. */}}
            {{- if and (kindIs "bool" $value) (not (has $flag $switches)) }}
            {{- $value = ternary "on" "off" $value }}
            {{- end }}
            - {{ kindIs "string" $value | ternary $value (toJson $value) | printf "--%s=%s" $flag | quote }}
            {{- end }}
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            {{- if .Values.zones.enabled }}
            - {name: POD_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ .Values.zones.podLabel | default "topology.kubernetes.io/zone" }}']"}}}
            {{- end }}
            {{- if $root }}
            - {name: RINGFORT_ENDPOINTS, value: "{{ $host }}:7401"}
            - {name: RINGFORT_CERTS, value: /root-certs}
            - {name: RINGFORT_NODE_ADMIN_LISTEN, value: "0.0.0.0:7481"} # for kvctl node ready --local
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.backup.credentialsSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: grpc, containerPort: 7401}
            - {name: gossip, containerPort: 7501}
            - {name: gossip-udp, containerPort: 7501, protocol: UDP}
            - {name: admin, containerPort: 7481}
            {{- if .Values.http.enabled }}
            - {name: http, containerPort: 7601}
            {{- end }}
            {{- if .Values.redis.enabled }}
            - {name: redis, containerPort: 7701}
            {{- end }}
            {{- if .Values.redisCluster.enabled }}
            - {name: redis-cluster, containerPort: 7801}
            {{- end }}
            {{- if (.Values.redisSentinel).enabled }}
            - {name: redis-sentinel, containerPort: 7901}
            {{- end }}
            {{- if (.Values.etcd).enabled }}
            - {name: etcd, containerPort: 7201}
            {{- end }}
          # Liveness is not probed until this succeeds, so it must not wait for other nodes.
          startupProbe: {httpGet: {path: /healthz, port: admin, scheme: {{ $scheme }}}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 150}
          # The pod is not ready until its replicas have caught up, so a rolling update and the
          # disruption budget wait for that. From then on it is unready while it is cut off from the
          # cluster, so that clients go to other pods.
          readinessProbe: {httpGet: {path: "/readyz?caught-up&serving", port: admin, scheme: {{ $scheme }}}, periodSeconds: 5, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: admin, scheme: {{ $scheme }}}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.tls.enabled }}
            - {name: certs, mountPath: /certs, readOnly: true}
            {{- end }}
            {{- if $root }}
            - {name: root-certs, mountPath: /root-certs, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- if .Values.tls.enabled }}
        - {name: certs, secret: {secretName: {{ .Values.tls.nodeSecret | default (print $name "-node") }}, defaultMode: 0440}}
        {{- end }}
        {{- if $root }}
        - {name: root-certs, secret: {secretName: {{ include "ringfort.rootSecret" . }}, defaultMode: 0440}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.persistence.size }}}}

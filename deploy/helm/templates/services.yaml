{{- $name := include "ringfort.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "ringfort.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # Nodes and kvctl must find the pods even while none is ready.
  selector: {app: {{ $name }}}
  ports:
    - {name: grpc, port: 7401}
    - {name: gossip, port: 7501}
    - {name: gossip-udp, port: 7501, protocol: UDP}
    {{- if .Values.http.enabled }}
    - {name: http, port: 7601}
    {{- end }}
    {{- if .Values.redis.enabled }}
    - {name: redis, port: 7701}
    {{- end }}
    {{- if .Values.redisCluster.enabled }}
    - {name: redis-cluster, port: 7801}
    {{- end }}
    {{- if (.Values.redisSentinel).enabled }}
    - {name: redis-sentinel, port: 7901}
    {{- end }}
    {{- if (.Values.etcd).enabled }}
    - {name: etcd, port: 7201}
    {{- end }}
{{- if .Values.clientService.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-client
  labels: {{- include "ringfort.labels" . | nindent 4 }}
  {{- with .Values.clientService.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.clientService.type }}
  selector: {app: {{ $name }}}
  ports:
    {{- if .Values.http.enabled }}
    - {name: http, port: 7601, targetPort: http}
    {{- end }}
    {{- if .Values.redis.enabled }}
    - {name: redis, port: 7701, targetPort: redis}
    {{- end }}
    {{- if (.Values.etcd).enabled }}
    - {name: etcd, port: 7201, targetPort: etcd}
    {{- end }}
{{- end }}

{{- /* This is no hook, because helm --wait runs hooks when the pods are ready, which needs a cluster. */}}
{{- if or .Release.IsInstall (include "ringfort.unformed" .) }}
{{- $args := list "cluster" "init" "--wait" "--timeout=10m" }}
{{- /* With the flag, kvctl fails on an existing cluster whose factor has been changed since. */}}
{{- if ne (int .Values.init.replicationFactor) 3 }}
{{- $args = append $args (printf "--replication-factor=%d" (int .Values.init.replicationFactor)) }}
{{- end -}}
# Forms the cluster, and does not change an existing one.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "ringfort.name" . }}-init-{{ .Release.Revision }}
  labels: {{- include "ringfort.labels" . | nindent 4 }}
spec:
  backoffLimit: 20
  {{- if .Values.init.deleteFinishedJob }}
  ttlSecondsAfterFinished: 0 # A Job that still exists cannot be applied with another image.
  {{- end }}
  template: {{- include "ringfort.kvctl" (dict "root" . "args" $args) | nindent 4 }}
{{- end }}

{{- if .Values.podDisruptionBudget.enabled -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "ringfort.name" . }}
  labels: {{- include "ringfort.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: {{ include "ringfort.name" . }}}}
{{- end }}

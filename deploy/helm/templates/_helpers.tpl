{{- define "ringfort.name" -}}
{{ .Values.fullnameOverride | default (contains "ringfort" .Release.Name | ternary .Release.Name (printf "%s-ringfort" .Release.Name)) }}
{{- end }}

{{- define "ringfort.labels" -}}
app.kubernetes.io/name: ringfort
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ringfort.rootSecret" -}}
{{ .Values.tls.rootSecret | default (printf "%s-root" (include "ringfort.name" .)) }}
{{- end }}

{{/* The first three pods. The list does not depend on replicas, so that scaling restarts no pod. */}}
{{- define "ringfort.seeds" -}}
{{ printf "%[1]s-0.%[1]s:7401,%[1]s-1.%[1]s:7401,%[1]s-2.%[1]s:7401" (include "ringfort.name" .) }}
{{- end }}

{{/* The DNS names of the Services. It takes the root context and the namespace. */}}
{{- define "ringfort.serviceHosts" -}}
{{- $name := include "ringfort.name" .root }}
{{- $format := "%[1]s,%[1]s.%[2]s,%[1]s.%[2]s.svc,%[1]s.%[2]s.svc.%[3]s" }}
{{- printf $format $name .namespace .root.Values.clusterDomain }}
{{- if .root.Values.clientService.enabled }},{{ printf $format (print $name "-client") .namespace .root.Values.clusterDomain }}{{ end }}
{{- end }}

{{/*
"true" if no pod is ready and none is to be removed, as after an installation with a wrong image.
Such an upgrade can only help, so it must not depend on an answer from the cluster.
*/}}
{{- define "ringfort.reviving" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ringfort.name" .) }}
{{- if and (not .status.readyReplicas) (le (int .spec.replicas) (int $.Values.replicas)) }}true{{ end }}
{{- end }}
{{- end }}

{{/*
"true" if an upgrade may still have to form the cluster. No pod is ready after a loss of quorum either,
and pods with new volumes must not form a second cluster then. The last hook's record shows that a
cluster was formed, and a volume that is older than the record still belongs to that cluster.
Without a current record, the Job is left out if it could do harm, unless the last one never succeeded.
*/}}
{{- define "ringfort.unformed" -}}
{{- if include "ringfort.reviving" . }}
{{- $name := include "ringfort.name" . }}
{{- $formed := false }}
{{- $record := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-backup") }}
{{- if not (and $record .Values.hooks.enabled) }}
{{- $formed = and (include "ringfort.couldSplit" .) (not (include "ringfort.initUnfinished" .)) }}
{{- end }}
{{- if $record }}
{{- range $i := until (int $.Values.replicas) }}
{{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name $i) }}
{{- $formed = or $formed (le .metadata.creationTimestamp $record.metadata.creationTimestamp) }}
{{- end }}
{{- end }}
{{- end }}
{{- if not $formed }}true{{ end }}
{{- end }}
{{- end }}

{{/*
"true" if enough pods have, or will get, newer volumes to form a cluster without the oldest volume.
Claims that were created within five seconds have the same age.
*/}}
{{- define "ringfort.couldSplit" -}}
{{- $times := list }}
{{- range $i := until (int .Values.replicas) }}
{{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" (include "ringfort.name" $) $i) }}
{{- if not .metadata.deletionTimestamp }}
{{- $times = append $times (mustToDate "2006-01-02T15:04:05Z07:00" .metadata.creationTimestamp | unixEpoch) }}
{{- end }}
{{- end }}
{{- end }}
{{- $newer := int .Values.replicas }}
{{- range $times }}
{{- if le (sub . (sortAlpha $times | first)) 5 }}{{ $newer = sub $newer 1 }}{{ end }}
{{- end }}
{{- if and $times (ge $newer (int .Values.init.replicationFactor)) }}true{{ end }}
{{- end }}

{{/* "true" if the latest init Job that still exists has not succeeded. */}}
{{- define "ringfort.initUnfinished" -}}
{{- $unfinished := false }}
{{- range $revision := until (int .Release.Revision) }}
{{- with lookup "batch/v1" "Job" $.Release.Namespace (printf "%s-init-%d" (include "ringfort.name" $) $revision) }}
{{- $unfinished = not .status.succeeded }}
{{- end }}
{{- end }}
{{- if $unfinished }}true{{ end }}
{{- end }}

{{/*
"true" if the backup hook has already succeeded with these values. A record that is older than the
StatefulSet belongs to an earlier installation, and a remaining Job means that an attempt has failed.
*/}}
{{- define "ringfort.scheduled" -}}
{{- $name := include "ringfort.name" . }}
{{- $nodes := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $record := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-backup") }}
{{- if and $nodes $record (not (lookup "batch/v1" "Job" .Release.Namespace (print $name "-backup"))) }}
{{- if and (ge $record.metadata.creationTimestamp $nodes.metadata.creationTimestamp) (eq $record.data.schedule (include "ringfort.schedule" .)) }}true{{ end }}
{{- end }}
{{- end }}

{{- define "ringfort.schedule" -}}
{{ omit .Values.backup "credentialsSecret" | toJson }}
{{- end }}

{{/* The fields that all pods share. */}}
{{- define "ringfort.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ dict $field . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "ringfort.container" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
{{- end }}

{{/*
The template of a pod that runs kvctl as the user root. It takes the root context and args. The pod
lacks the label "app", so the Services and the disruption budget do not count it.
*/}}
{{- define "ringfort.kvctl" -}}
{{- $args := .args }}
{{- with .root -}}
metadata:
  labels: {{- merge (include "ringfort.labels" . | fromYaml) .Values.hooks.podLabels | toYaml | nindent 4 }}
  {{- with .Values.hooks.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  restartPolicy: Never
  {{- include "ringfort.pod" . | nindent 2 }}
  containers:
    - name: kvctl
      {{- include "ringfort.container" . | nindent 6 }}
      command: [/bin/kvctl]
      args: {{- toYaml $args | nindent 8 }}
      env:
        - {name: HOME, value: /tmp}
        - {name: RINGFORT_ENDPOINTS, value: {{ include "ringfort.seeds" . | quote }}}
        {{- if .Values.tls.enabled }}
        - {name: RINGFORT_CERTS, value: /root-certs}
        {{- end }}
      resources: {{- toYaml .Values.hooks.resources | nindent 8 }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        {{- if .Values.tls.enabled }}
        - {name: root-certs, mountPath: /root-certs, readOnly: true}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {}}
    {{- if .Values.tls.enabled }}
    - {name: root-certs, secret: {secretName: {{ include "ringfort.rootSecret" . }}, defaultMode: 0440}}
    {{- end }}
{{- end }}
{{- end }}

{{/* A hook that runs kvctl. A failed one stays until the next attempt, so that its log can be read. */}}
{{- define "ringfort.hook" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "ringfort.name" .root }}-{{ .name }}
  labels: {{- include "ringfort.labels" .root | nindent 4 }}
  annotations:
    helm.sh/hook: {{ .events }}
    helm.sh/hook-weight: {{ quote .weight }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: {{ .retries }}
  {{- /* helm upgrade --reuse-values omits the values that an earlier chart lacked. */}}
  activeDeadlineSeconds: {{ .root.Values.hooks.deadlineSeconds | default 3600 | int }}
  template: {{- include "ringfort.kvctl" . | nindent 4 }}
{{- end }}

{{- /* The checks that values.schema.json cannot express, or cannot explain. */}}
{{- $name := include "ringfort.name" . }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,48}[a-z0-9])?$" $name) }}
{{- fail (printf "the name %q must be a DNS label of at most 50 characters that starts with a letter: set fullnameOverride" $name) }}
{{- end }}

{{- if lt (int .Values.replicas) (int .Values.init.replicationFactor) }}
{{- fail "replicas is below init.replicationFactor: keep more nodes, or lower that value (in a running cluster, after kvctl cluster replication-factor)" }}
{{- end }}

{{- if and .Values.zones.enabled (not .Values.zones.podLabel) (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) }}
{{- fail "Kubernetes before 1.35 does not label pods with their zones by default: set zones.podLabel as docs/operate/kubernetes.md describes" }}
{{- end }}

{{- if and .Values.clientService.enabled (not (or .Values.http.enabled .Values.redis.enabled (.Values.etcd).enabled)) }}
{{- fail "clientService has no port to serve: set http.enabled, redis.enabled or etcd.enabled" }}
{{- end }}

{{- if and .Values.backup.to (not .Values.hooks.enabled) }}
{{- fail "backup.to has no effect without hooks.enabled: leave it empty and run kvctl backup schedule set" }}
{{- end }}

{{- range $flag, $_ := .Values.config }}
{{- if regexMatch "^(name|data-dir|zone|join|certs|http-allowed-hosts|advertise.*|.*listen)$" $flag }}
{{- fail (printf "config.%s is managed by the chart: remove it, and see values.yaml for the matching value" $flag) }}
{{- end }}
{{- end }}

{{- if or (hasKey .Values.podLabels "app") (hasKey .Values.hooks.podLabels "app") }}
{{- fail "app is the label that selects the pods: use another key in podLabels and hooks.podLabels" }}
{{- end }}

{{- if .Release.IsUpgrade }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- if and (eq (get $labels "app.kubernetes.io/name") "ringfort") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (ne .metadata.name $name) }}
{{- fail (printf "a new name would replace the cluster with an empty one: set fullnameOverride to %s" .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}

{{- /*
A StatefulSet deletes pods instead of evicting them, so it ignores the disruption budget. This policy
refuses its deletion of a ready pod while the budget counts a missing one. The controller retries.
*/}}
{{- if .Values.podDisruptionBudget.coverRollouts }}
{{- if not .Values.podDisruptionBudget.enabled }}
{{- fail "podDisruptionBudget.coverRollouts needs podDisruptionBudget.enabled" }}
{{- end }}
{{- $name := include "ringfort.name" . }}
{{- $policy := printf "%s.%s.rollout" $name .Release.Namespace }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels: {{- include "ringfort.labels" . | nindent 4 }}
spec:
  paramKind: {apiVersion: policy/v1, kind: PodDisruptionBudget}
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}}
    objectSelector: {matchLabels: {app: {{ $name }}}}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE]}
  matchConditions:
    - name: by-the-statefulset
      expression: >-
        request.userInfo.username in
        ["system:serviceaccount:kube-system:statefulset-controller", "system:kube-controller-manager"]
    - name: pod-is-ready
      expression: >-
        has(oldObject.status.conditions) &&
        oldObject.status.conditions.exists(c, c.type == "Ready" && c.status == "True")
  validations:
    - expression: params.status.currentHealthy >= params.status.expectedPods
      message: another pod is not ready, so stopping this one could cost shards their quorum
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels: {{- include "ringfort.labels" . | nindent 4 }}
spec:
  policyName: {{ $policy }}
  paramRef: {name: {{ $name }}, namespace: {{ quote .Release.Namespace }}, parameterNotFoundAction: Allow}
  validationActions: [Deny]
{{- end }}

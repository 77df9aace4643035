{{- /* Only for what the init container `locate` reads. */ -}}
{{- $name := include "millrace.name" . }}
{{- $plan := include "millrace.locatePlan" . | fromJson }}
{{- if and (include "millrace.readsApi" .) (not .Values.serviceAccountName) }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "millrace.metadata" (list . $name nil) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
{{- $roles := list }}
{{- if $plan.readsServices }}
{{- $roles = append $roles (dict "kind" "Role" "resource" "services" "metadata" (dict "name" $name "namespace" .Release.Namespace)) }}
{{- end }}
{{- if $plan.readsNodes }}
{{- $roles = append $roles (dict "kind" "ClusterRole" "resource" "nodes" "metadata" (dict "name" (printf "%s.%s" $name .Release.Namespace))) }}
{{- end }}
{{- range ne (toString (.Values.rbac).create) "false" | ternary $roles list }}
{{- $metadata := merge .metadata (dict "labels" (include "millrace.labels" $ | fromYaml)) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ .kind }}
metadata: {{- toYaml $metadata | nindent 2 }}
rules:
  - apiGroups: ['']
    resources: [{{ .resource }}]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ .kind }}Binding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ .kind }}
  name: {{ $metadata.name }}
subjects:
  - kind: ServiceAccount
    name: {{ include "millrace.serviceAccountName" $ | quote }}
    namespace: {{ $.Release.Namespace | quote }}
{{- end }}

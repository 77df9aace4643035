{{- if not .Values.existingSecret }}
{{- $name := include "millrace.name" . }}
{{- $installed := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "millrace.labels" . | nindent 4 }}
  annotations:
    # The volumes outlive the release, so its credentials do too.
    helm.sh/resource-policy: keep
data:
  {{- range $key := list "cluster-secret" "admin-password" }}
  {{ $key }}: {{ get $installed $key | default (randAlphaNum 40 | b64enc) | quote }}
  {{- end }}
{{- end }}

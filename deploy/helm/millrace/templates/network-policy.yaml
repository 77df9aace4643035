{{- define "millrace.networkPolicy" -}}
{{- $listeners := include "millrace.listeners" . | fromJson -}}
podSelector:
  matchLabels: {{- include "millrace.selector" . | nindent 4 }}
policyTypes: [Ingress]
ingress:
  - ports:
      {{- range $listeners.inside }}
      {{- range .ports }}
      - port: {{ quote .name }}
      {{- end }}
      {{- end }}
    {{- with .Values.networkPolicy.from }}
    from:
      - podSelector:
          matchLabels: {{- include "millrace.selector" $ | nindent 12 }}
      {{- if $.Values.mirrors }}
      - podSelector:
          matchLabels: {{- include "millrace.mirrorSelector" $ | nindent 12 }}
      {{- end }}
      - podSelector:
          matchLabels: {{- include "millrace.jobSelector" $ | nindent 12 }}
      {{- toYaml . | nindent 6 }}
    {{- end }}
  {{- range $listeners.outside }}
  - ports:
      {{- range .ports }}
      - port: {{ quote .name }}
      {{- end }}
    {{- with .external.from }}
    from: {{- toYaml . | nindent 6 }}
    {{- end }}
  {{- end }}
  {{- with .Values.networkPolicy.extraIngress }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "millrace.metadata" (list . (include "millrace.name" .) nil) | nindent 2 }}
spec: {{- include "millrace.networkPolicy" . | nindent 2 }}
{{- end }}

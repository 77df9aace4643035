{{- if (.Values.tls.certManager).issuerRef }}
{{- $values := .Values.tls.certManager }}
{{- $name := include "millrace.name" . }}
{{- $service := printf "%s.%s" $name .Release.Namespace }}
{{- $names := list (include "millrace.bootstrapHost" .) (printf "%s.svc" $service) $service $name (printf "*.%s" (include "millrace.podDomain" .)) }}
{{- $addresses := list }}
{{- range (include "millrace.listeners" . | fromJson).outside }}
{{- if and .tls .external.host }}
{{- $pattern := .external.host }}
{{- range until (int $.Values.replicas) }}
{{- $host := replace "{pod}" (toString .) $pattern | trimAll "[]" }}
{{- if regexMatch "^[0-9.]+$|:" $host }}{{ $addresses = append $addresses $host }}{{ else }}{{ $names = append $names $host }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "millrace.metadata" (list . $name nil) | nindent 2 }}
spec:
  secretName: {{ include "millrace.tlsSecret" . | quote }}
  # The principal of the release's own clients, on a listener without logins.
  commonName: {{ $name }}
  dnsNames: {{- concat $names ($values.dnsNames | default list) | uniq | toYaml | nindent 4 }}
  {{- with concat $addresses ($values.ipAddresses | default list) | uniq }}
  ipAddresses: {{- toYaml . | nindent 4 }}
  {{- end }}
  # Brokers are each other's clients.
  usages: [digital signature, key encipherment, server auth, client auth]
  privateKey:
    encoding: PKCS8
    rotationPolicy: Always
  {{- pick $values "issuerRef" "duration" "renewBefore" | toYaml | nindent 2 }}
{{- end }}

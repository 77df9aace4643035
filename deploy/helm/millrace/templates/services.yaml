apiVersion: v1
kind: Service
metadata:
  name: {{ include "millrace.name" . }}-headless
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "millrace.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Brokers must find each other before any of them can be ready.
  publishNotReadyAddresses: true
  selector: {{- include "millrace.selector" . | nindent 4 }}
  ports:
    {{- range (include "millrace.ports" . | fromYaml).ports }}
    - name: {{ .name }}
      port: {{ int .port }}
      targetPort: {{ .name }}
    {{- end }}
---
# The bootstrap address for clients.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "millrace.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "millrace.labels" . | nindent 4 }}
spec:
  selector: {{- include "millrace.selector" . | nindent 4 }}
  ports:
    - name: broker
      port: {{ int .Values.port }}
      targetPort: broker

{{- include "millrace.validate" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "millrace.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "millrace.labels" . | nindent 4 }}
  # For the check before the next upgrade.
  annotations:
    checksum/pod-template: {{ include "millrace.podTemplate" . | sha256sum | quote }}
    millrace/rack-label: {{ (.Values.rack).nodeLabel | default "" | quote }}
    {{- if not (int .Values.replicas) }}
    {{- $running := include "millrace.running" . | fromJson }}
    millrace/stopped-replicas: {{ $running.replicas | default $running.stoppedReplicas | default 0 | int | quote }}
    {{- end }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ include "millrace.name" . }}-headless
  # No broker is ready without a quorum, so OrderedReady would wait for the first pod forever.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels: {{- include "millrace.selector" . | nindent 6 }}
  template:
    {{- include "millrace.podTemplate" . | nindent 4 }}
  volumeClaimTemplates:
    # The API server returns apiVersion and kind, so a server-side diff needs them. It ignores both in an update.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size | quote }}

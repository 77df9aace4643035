{{- include "millrace.validate" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "millrace.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "millrace.labels" . | nindent 4 }}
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
    metadata:
      labels: {{- include "millrace.selector" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $key := list "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" "serviceAccountName" }}
      {{- with index $.Values $key }}
      {{ $key }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "millrace.selector" . | nindent 20 }}
        {{- end }}
      containers:
        - name: broker
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [millrace]
          args:
            - start
            {{- if gt (int (.Values.processes | default 1)) 1 }}
            - --processes={{ int (.Values.processes | default 1) }}
            {{- end }}
            - --log-level={{ .Values.logLevel }}
            - --log-format={{ .Values.logFormat }}
            {{- range $key, $value := include "millrace.settings" . | fromYaml }}
            - {{ printf "--set=%s=%s" $key $value | quote }}
            {{- end }}
            {{- range $key, $value := mergeOverwrite (include "millrace.defaultSettings" . | fromYaml) .Values.settings }}
            {{- /* toJson writes a large number without an exponent; $$ keeps Kubernetes from expanding a value. */}}
            - {{ printf "--set=%s=%s" $key (kindIs "string" $value | ternary (toString $value) (toJson $value)) | replace "$" "$$" | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            {{- with include "millrace.heapMiB" . }}
            - name: NODE_OPTIONS
              value: --max-old-space-size={{ . }}
            {{- end }}
            - name: MILLRACE_CLUSTER_SECRET
              valueFrom:
                secretKeyRef:
                  name: {{ include "millrace.secretName" . }}
                  key: cluster-secret
            {{- if .Values.auth.enabled }}
            - name: ADMIN_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: {{ include "millrace.secretName" . }}
                  key: admin-password
            - name: MILLRACE_SASL_BOOTSTRAP_USERS
              value: admin="$(ADMIN_PASSWORD)"
            {{- end }}
            {{- with $secret := (.Values.remoteStorage).existingSecret }}
            {{- range list "access-key-id" "secret-access-key" }}
            - name: MILLRACE_REMOTE_LOG_STORAGE_S3_{{ . | upper | replace "-" "_" }}
              valueFrom:
                secretKeyRef:
                  name: {{ quote $secret }}
                  key: {{ . }}
            {{- end }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            {{- range (include "millrace.ports" . | fromYaml).ports }}
            - name: {{ .name }}
              containerPort: {{ int .port }}
            {{- end }}
          # A pod is not ready until it is back in every ISR and has its vote, so rollouts and drains wait for that.
          startupProbe:
            {{- include "millrace.probe" (list . "/syncz") | nindent 12 }}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: {{ div (int .Values.startupTimeoutSeconds) 5 }}
          readinessProbe:
            {{- include "millrace.probe" (list . "/readyz") | nindent 12 }}
            periodSeconds: 5
            timeoutSeconds: 5
          # Independent of other brokers: losing the quorum must not restart the survivors.
          livenessProbe:
            {{- include "millrace.probe" (list . "/healthz") | nindent 12 }}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          resources: {{- include "millrace.resources" . | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/millrace
            {{- if .Values.tls.secretName }}
            - name: tls
              mountPath: /etc/millrace/tls
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- if or .Values.tls.secretName .Values.extraVolumes }}
      volumes:
        {{- with .Values.tls.secretName }}
        - name: tls
          secret:
            secretName: {{ . | quote }}
            defaultMode: 288 # 0440
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size | quote }}

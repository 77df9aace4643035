{{- range $name, $mirror := .Values.mirrors }}
{{- $fullName := printf "%s-mirror-%s" (include "millrace.name" $) $name }}
{{- $selector := printf "%s\napp.kubernetes.io/component: %q" (include "millrace.mirrorSelector" $) $name }}
{{- $labels := merge (fromYaml $selector) (include "millrace.labels" $ | fromYaml) | toYaml }}
{{- $listener := (include "millrace.listeners" $ | fromJson).client }}
{{- $needsCertificate := eq $listener.clientAuth "required" }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $fullName }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- $labels | nindent 4 }}
spec:
  # One instance copies, and the others stand by.
  replicas: {{ hasKey $mirror "replicas" | ternary $mirror.replicas 2 | int }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- include "millrace.podLabels" (list $ $selector nil) | nindent 8 }}
      {{- with $mirror.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {{- include "millrace.podSecurityContext" $ | nindent 8 }}
      {{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
      {{- with index $.Values $key }}
      {{ $key }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- with $.Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- $selector | nindent 20 }}
      containers:
        - name: mirror
          {{- include "millrace.image" $ | nindent 10 }}
          command: [millrace]
          {{- $args := list "mirror" "run" $name (printf "--source=%s" $mirror.source) }}
          {{- if $mirror.sourceSecret }}
          {{- $args = append $args "--source-command-config=/etc/millrace/source/client.properties" }}
          {{- end }}
          {{- with $mirror.registry }}
          {{- $args = append $args (printf "--source-registry=%s" .url) }}
          {{- end }}
          {{- range $mirror.topics }}
          {{- $args = append $args (printf "--topic=%s" .) }}
          {{- end }}
          {{- range $mirror.exclude }}
          {{- $args = append $args (printf "--exclude=%s" .) }}
          {{- end }}
          {{- range $mirror.include }}
          {{- $args = append $args (printf "--include=%s" .) }}
          {{- end }}
          {{- range $mirror.skip }}
          {{- $args = append $args (printf "--skip=%s" .) }}
          {{- end }}
          {{- with $mirror.rate }}
          {{- $args = append $args (printf "--rate=%s" (kindIs "string" . | ternary (toString .) (toJson .))) }}
          {{- end }}
          {{- if $mirror.consistent }}
          {{- $args = append $args "--consistent" }}
          {{- end }}
          {{- $args = concat $args (list (printf "--metrics-host=%s" $.Values.bindAddress) "--metrics-port=9404") }}
          {{- $args = append $args (printf "--bootstrap=%s:%d" (include "millrace.bootstrapHost" $) (int $listener.port)) }}
          {{- $args = concat $args $listener.flags }}
          {{- if $listener.auth }}
          {{- /* A file, because $MILLRACE_PASSWORD could also be sent to the source. */}}
          {{- $args = append $args "--password-file=/etc/millrace/target/admin-password" }}
          {{- end }}
          args:
            {{- range concat $args ($mirror.extraArgs | default list) }}
            - {{ replace "$" "$$" . | quote }}
            {{- end }}
          env:
            {{- with $secret := ($mirror.registry).existingSecret }}
            {{- range list "user" "password" "token" }}
            - name: MILLRACE_REGISTRY_{{ upper . }}
              valueFrom:
                secretKeyRef:
                  name: {{ quote $secret }}
                  key: {{ . }}
                  optional: true
            {{- end }}
            {{- end }}
            {{- with $mirror.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: metrics
              containerPort: 9404
          # A standby is ready too, or a rollout would never finish.
          readinessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          securityContext: {{- toYaml $.Values.securityContext | nindent 12 }}
          {{- $resources := dict "requests" (dict "cpu" "250m" "memory" "256Mi") "limits" (dict "memory" "1Gi") }}
          resources: {{- $mirror.resources | default $resources | toYaml | nindent 12 }}
          {{- $secrets := dict }}
          {{- with $mirror.sourceSecret }}
          {{- $_ := set $secrets "source" (dict "name" .) }}
          {{- end }}
          {{- if $listener.tls }}
          {{- $_ := set $secrets "tls" (dict "name" (include "millrace.tlsSecret" $) "key" ($needsCertificate | ternary "" "ca.crt")) }}
          {{- end }}
          {{- if $listener.auth }}
          {{- $_ := set $secrets "target" (dict "name" (include "millrace.secretName" $) "key" "admin-password") }}
          {{- end }}
          volumeMounts:
            {{- range $volume, $_ := $secrets }}
            - name: {{ $volume }}
              mountPath: /etc/millrace/{{ $volume }}
              readOnly: true
            {{- end }}
      volumes:
        {{- range $volume, $secret := $secrets }}
        - name: {{ $volume }}
          secret:
            secretName: {{ quote $secret.name }}
            defaultMode: 288 # 0440
            {{- with $secret.key }}
            items: [{ key: {{ . }}, path: {{ . }} }]
            {{- end }}
        {{- end }}
{{- if ($.Values.networkPolicy).enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $fullName }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- $labels | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- $selector | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: metrics
      {{- with $.Values.networkPolicy.from }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- if $.Values.podMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $fullName }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- merge (fromYaml $labels) ($.Values.podMonitor.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  {{- /* The alert rules expect one job per mirror, with this prefix. */}}
  {{- $job := dict "targetLabel" "job" "replacement" (printf "mirror/%s/%s/%s" $.Release.Namespace $.Release.Name $name) }}
  {{- $timing := pick ($.Values.podMonitor.endpoint | default dict) "interval" "scrapeTimeout" }}
  podMetricsEndpoints: {{- merge (dict "port" "metrics" "relabelings" (list $job)) $timing | list | toYaml | nindent 4 }}
{{- end }}
{{- end }}

{{/* `helm upgrade --reuse-values` leaves out every value that the installed chart lacked, so each newer one must be optional. */}}

{{/* A StatefulSet's name may have 52 characters. */}}
{{- define "millrace.name" -}}
{{- contains "millrace" .Release.Name | ternary .Release.Name (printf "%s-millrace" .Release.Name) | replace "." "-" | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "millrace.selector" -}}
app.kubernetes.io/name: millrace
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Another name than the brokers', whose Services and disruption budget must not select these pods. */}}
{{- define "millrace.mirrorSelector" -}}
app.kubernetes.io/name: millrace-mirror
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "millrace.jobSelector" -}}
app.kubernetes.io/name: millrace-job
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* A label's value has at most 63 characters, ends with a letter or digit, and has no +, which Flux adds to a version. */}}
{{- define "millrace.labelValue" -}}
{{ regexReplaceAll "[^A-Za-z0-9._-]" . "_" | trunc 63 | trimAll "._-" }}
{{- end -}}

{{/* OpenShift assigns these IDs from the namespace's range, and rejects a pod that names others. */}}
{{- define "millrace.podSecurityContext" -}}
{{- $context := .Values.podSecurityContext | default dict -}}
{{- if .Values.openShift }}{{ omit $context "runAsUser" "runAsGroup" "fsGroup" | toYaml }}{{ else }}{{ toYaml .Values.podSecurityContext }}{{ end -}}
{{- end -}}

{{- define "millrace.labels" -}}
{{- $own := dict "app.kubernetes.io/version" (include "millrace.labelValue" .Chart.AppVersion) "app.kubernetes.io/managed-by" .Release.Service "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | include "millrace.labelValue") -}}
{{- merge (include "millrace.selector" . | fromYaml) $own (.Values.commonLabels | default dict) | toYaml -}}
{{- end -}}

{{/* Takes the root context, a selector as YAML, and further labels. The selector wins. */}}
{{- define "millrace.podLabels" -}}
{{- merge (index . 1 | fromYaml) (index . 2 | default dict) ((index . 0).Values.commonLabels | default dict) | toYaml -}}
{{- end -}}

{{/* Takes the root context, a name, and options that may have labels and annotations. */}}
{{- define "millrace.metadata" -}}
{{- $root := index . 0 -}}
{{- $options := index . 2 | default dict -}}
name: {{ index . 1 | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels: {{- merge (include "millrace.labels" $root | fromYaml) ($options.labels | default dict) | toYaml | nindent 2 }}
{{- with $options.annotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "millrace.image" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end -}}

{{/* A text for a container's command or variables, in which Kubernetes then expands nothing. */}}
{{- define "millrace.literal" -}}
{{ replace "$" "$$" . | toJson }}
{{- end -}}

{{- define "millrace.processes" -}}
{{ int (.Values.processes | default 1) }}
{{- end -}}

{{/* Each pod has a DNS name under this domain. */}}
{{- define "millrace.podDomain" -}}
{{ include "millrace.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "millrace.bootstrapHost" -}}
{{ include "millrace.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "millrace.secretName" -}}
{{ .Values.existingSecret | default (include "millrace.name" .) }}
{{- end -}}

{{/* Empty without a certificate. */}}
{{- define "millrace.tlsSecret" -}}
{{ .Values.tls.secretName | default (empty ((.Values.tls.certManager).issuerRef) | ternary "" (printf "%s-tls" (include "millrace.name" .))) }}
{{- end -}}

{{/* The settings that the chart derives, as YAML. None depends on replicas, so scaling restarts no broker. */}}
{{- define "millrace.settings" -}}
{{- $name := include "millrace.name" . -}}
{{- $domain := include "millrace.podDomain" . -}}
{{- $listeners := include "millrace.listeners" . | fromJson -}}
{{- $port := int $listeners.peers.port -}}
{{- $bound := list -}}
{{- $protocols := list -}}
{{- range $listeners.all -}}
{{- $bound = append $bound (printf "%s://%s:%d" .name $.Values.bindAddress (int .port)) -}}
{{- $protocols = append $protocols (printf "%s:%s" .name .protocol) -}}
{{- end -}}
{{- $voters := list -}}
{{- range until (int .Values.voters) -}}
{{- $voters = append $voters (printf "%d@%s-%d.%s:%d" . $name . $domain $port) -}}
{{- end -}}
node.id: $(POD_INDEX)
cluster.id: {{ .Values.clusterId | default (printf "%s/%s" .Release.Namespace .Release.Name | sha256sum | trunc 22) | quote }}
controller.quorum.voters: {{ join "," $voters | quote }}
listeners: {{ join "," $bound | quote }}
{{- if not $listeners.outside }}
advertised.listeners: {{ include "millrace.inClusterListeners" . | quote }}
{{- end }}
{{- if or (gt (len $listeners.all) 1) (ne $listeners.peers.key "default") }}
listener.security.protocol.map: {{ join "," $protocols | quote }}
inter.broker.listener.name: {{ quote $listeners.peers.name }}
{{- end }}
{{- /* A subdirectory, because the root of a volume can hold lost+found. */}}
log.dir: /var/lib/millrace/data
{{- if $listeners.uses.tls }}
ssl.keystore.location: /etc/millrace/tls/tls.crt
ssl.key.location: /etc/millrace/tls/tls.key
ssl.truststore.location: /etc/millrace/tls/ca.crt
{{- end }}
{{- range $listeners.all }}
{{- if .tls }}
listener.name.{{ lower .name }}.ssl.client.auth: {{ .clientAuth }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The brokers' --set flags, as a YAML list. */}}
{{- define "millrace.settingFlags" -}}
{{- range $key, $value := include "millrace.settings" . | fromYaml }}
- {{ printf "--set=%s=%s" $key $value | quote }}
{{- end }}
{{- $settings := mergeOverwrite (include "millrace.defaultSettings" . | fromYaml) .Values.settings }}
{{- if and .Values.auth.enabled (eq (toString .Values.auth.anonymousAccess) "full") }}
{{- $_ := set $settings "super.users" (printf "%s;User:ANONYMOUS" (get $settings "super.users")) }}
{{- end }}
{{- range $key, $value := $settings }}
{{- /* toJson writes a large number without an exponent; $$ keeps Kubernetes from expanding a value. */}}
- {{ printf "--set=%s=%s" $key (kindIs "string" $value | ternary (toString $value) (toJson $value)) | replace "$" "$$" | quote }}
{{- end }}
{{- end -}}

{{/* The brokers' variables that are the same in every pod, as a YAML list. */}}
{{- define "millrace.env" -}}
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
{{- if (include "millrace.listeners" . | fromJson).uses.auth }}
- name: MILLRACE_SASL_BOOTSTRAP_USERS
  value: admin="$(ADMIN_PASSWORD)"
{{- end }}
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
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- define "millrace.podVariables" -}}
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: POD_INDEX
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
{{- end -}}

{{/* Settings that `settings` may override, as YAML. */}}
{{- define "millrace.defaultSettings" -}}
{{- $factor := min 3 (int .Values.voters) -}}
default.replication.factor: {{ $factor }}
min.insync.replicas: {{ max 1 (sub $factor 1) }}
{{- if (.Values.httpGateway).enabled }}
http.gateway.enable: true
{{- end }}
{{- if .Values.auth.enabled }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: User:admin
{{- else if (include "millrace.listeners" . | fromJson).uses.clientCertificates }}
authorizer.class.name: ''
{{- end }}
{{- with .Values.remoteStorage }}
{{- if .url }}
remote.log.storage.system.enable: true
remote.log.storage.url: {{ quote .url }}
{{- range $key, $value := pick . "endpoint" "region" }}
{{- if $value }}
remote.log.storage.s3.{{ $key }}: {{ quote $value }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* A Kubernetes quantity of memory, in whole MiB. */}}
{{- define "millrace.mebibytes" -}}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) -}}
{{- $factors := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- divf (mulf (trimSuffix $unit (toString .) | float64) (get $factors $unit | default 1)) 1048576 | ceil | int64 -}}
{{- end -}}

{{/* The container's resources, as YAML. The default memory limit gives way to a larger request, which Kubernetes would reject. */}}
{{- define "millrace.resources" -}}
{{- $resources := deepCopy (.Values.resources | default dict) -}}
{{- $requestMiB := include "millrace.mebibytes" (($resources.requests).memory | default 0) | int -}}
{{- if and (eq (toString ($resources.limits).memory) "4Gi") (gt $requestMiB 4096) -}}
{{- $_ := unset $resources.limits "memory" -}}
{{- end -}}
{{- toYaml $resources -}}
{{- end -}}

{{/* Empty if the chart does not choose the heap. A container cannot have NODE_OPTIONS twice. */}}
{{- define "millrace.heapMiB" -}}
{{- $heap := .Values.heapMiB -}}
{{- range .Values.extraEnv -}}
{{- if eq .name "NODE_OPTIONS" }}{{ $heap = 0 }}{{ end -}}
{{- end -}}
{{- if $heap }}{{ int $heap }}{{ end -}}
{{- end -}}

{{/* The MiB that the processes can use, if that is more than the memory limit. */}}
{{- define "millrace.missingMemory" -}}
{{- $limit := ((include "millrace.resources" . | fromYaml).limits).memory -}}
{{- $heapMiB := include "millrace.heapMiB" . -}}
{{- if and $limit $heapMiB -}}
{{- $neededMiB := mul (.Values.processes | default 1) (add (div (mul $heapMiB 7) 4) 2122) -}}
{{- if lt (include "millrace.mebibytes" $limit | int64) $neededMiB }}{{ $neededMiB }}{{ end -}}
{{- end -}}
{{- end -}}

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

{{- define "millrace.labels" -}}
{{ include "millrace.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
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

{{- define "millrace.protocol" -}}
{{ if .Values.auth.enabled }}SASL_{{ end }}{{ if .Values.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end -}}

{{/* The name and number of each process's port, as a YAML map under `ports`. */}}
{{- define "millrace.ports" -}}
ports:
{{- range until (int (.Values.processes | default 1)) }}
  - name: broker{{ if . }}-{{ add1 . }}{{ end }}
    port: {{ add $.Values.port . }}
{{- end }}
{{- end -}}

{{/* The settings that the chart derives, as YAML. None depends on replicas, so scaling restarts no broker. */}}
{{- define "millrace.settings" -}}
{{- $name := include "millrace.name" . -}}
{{- $domain := include "millrace.podDomain" . -}}
{{- $protocol := include "millrace.protocol" . -}}
{{- $port := int .Values.port -}}
{{- $voters := list -}}
{{- range until (int .Values.voters) -}}
{{- $voters = append $voters (printf "%d@%s-%d.%s:%d" . $name . $domain $port) -}}
{{- end -}}
node.id: $(POD_INDEX)
cluster.id: {{ .Values.clusterId | default (printf "%s/%s" .Release.Namespace .Release.Name | sha256sum | trunc 22) | quote }}
controller.quorum.voters: {{ join "," $voters | quote }}
listeners: {{ printf "%s://%s:%d" $protocol .Values.bindAddress $port | quote }}
advertised.listeners: {{ printf "%s://$(POD_NAME).%s:%d" $protocol $domain $port | quote }}
{{- /* A subdirectory, because the root of a volume can hold lost+found. */}}
log.dir: /var/lib/millrace/data
{{- if .Values.tls.secretName }}
ssl.keystore.location: /etc/millrace/tls/tls.crt
ssl.key.location: /etc/millrace/tls/tls.key
ssl.truststore.location: /etc/millrace/tls/ca.crt
listener.name.{{ lower $protocol }}.ssl.client.auth: {{ .Values.tls.clientAuth }}
{{- end }}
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

{{/* The action of a probe. Takes the root context and a path. */}}
{{- define "millrace.probe" -}}
{{- $values := (index . 0).Values -}}
{{- $path := index . 1 -}}
{{- if or (eq $values.tls.clientAuth "required") (gt (int ($values.processes | default 1)) 1) -}}
{{- /* The kubelet probes one port, and cannot present a certificate. This probe uses the broker's own. */ -}}
exec:
  command:
    - node
    - -e
    - |
      const host = process.env.POD_NAME + '.{{ include "millrace.podDomain" (index . 0) }}'
      const lookup = (name, options, done) => require('node:dns').lookup(process.env.POD_IP, options, done)
      const options = { host, lookup, path: '{{ $path }}' }
      {{- if eq $values.tls.clientAuth "required" }}
      const read = (name) => require('node:fs').readFileSync('/etc/millrace/tls/' + name)
      Object.assign(options, { cert: read('tls.crt'), key: read('tls.key'), ca: read('ca.crt') })
      {{- else if $values.tls.secretName }}
      options.rejectUnauthorized = false // As in the kubelet's own probes.
      {{- end }}
      const ask = (port) => new Promise((resolve) => {
        require('node:http{{ if $values.tls.secretName }}s{{ end }}')
          .get({ ...options, port }, ({ statusCode }) => resolve(statusCode))
          .on('error', ({ code }) => resolve(code))
      })
      Promise.all(Array.from({ length: {{ int ($values.processes | default 1) }} }, (_, index) => ask({{ int $values.port }} + index))).then((answers) => {
        {{- if eq $path "/healthz" }}
        // A process that crashed is being restarted within the pod; one that hangs makes this probe time out.
        answers = answers.includes(200) ? answers.filter((answer) => answer !== 'ECONNREFUSED') : answers
        {{- end }}
        process.exit(answers.every((answer) => answer === 200) ? 0 : 1)
      })
{{- else -}}
httpGet:
  path: {{ $path }}
  port: broker
  scheme: {{ if $values.tls.secretName }}HTTPS{{ else }}HTTP{{ end }}
{{- end -}}
{{- end -}}

{{- define "millrace.validate" -}}
{{- $name := include "millrace.name" . -}}
{{- if and (regexMatch "^[0-9]" $name) (not (lookup "v1" "Service" .Release.Namespace $name)) -}}
{{- fail "Cannot name the Services: the release name begins with a digit. Choose one that begins with a letter" -}}
{{- end -}}
{{- if and (gt (int .Values.replicas) 0) (lt (int .Values.replicas) (int .Values.voters)) -}}
{{- fail "Cannot run fewer replicas than voters: a new cluster waits for every voter. Lower voters or raise replicas" -}}
{{- end -}}
{{- if and (ne .Values.tls.clientAuth "none") (not .Values.tls.secretName) -}}
{{- fail "Cannot use tls.clientAuth: TLS is off. Set tls.secretName" -}}
{{- end -}}
{{- if and .Values.auth.enabled .Values.auth.requireTls (not .Values.tls.secretName) -}}
{{- fail "Cannot enable auth without TLS: auth.requireTls forbids it. Set tls.secretName" -}}
{{- end -}}
{{- if gt (int (.Values.processes | default 1)) 1 -}}
{{- if gt (add .Values.port .Values.processes) 65536 -}}
{{- fail "Cannot give each process a port: the last would be above 65535. Lower port" -}}
{{- end -}}
{{- $limit := ((.Values.resources).limits).memory | toString -}}
{{- $neededMiB := include "millrace.missingMemory" . -}}
{{- if and (regexMatch "^[0-9]+[MG]i$" $limit) $neededMiB -}}
{{- fail (printf "Cannot run %d processes within a memory limit of %s: they can use %sMi. Raise resources.limits.memory or lower heapMiB" (int .Values.processes) $limit $neededMiB) -}}
{{- end -}}
{{- end -}}
{{- $derived := include "millrace.settings" . | fromYaml -}}
{{- range $key, $_ := .Values.settings -}}
{{- if or (hasKey $derived $key) (has $key (list "broker.id" "log.dirs" "cluster.secret" "ssl.client.auth")) -}}
{{- fail (printf "Cannot set %s in settings: the chart derives it from other values" $key) -}}
{{- end -}}
{{- end -}}
{{- end -}}

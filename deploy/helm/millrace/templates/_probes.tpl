{{- define "millrace.probes" -}}
{{- $probes := .Values.probes | default dict -}}
{{- $startup := mergeOverwrite (dict "periodSeconds" 5 "timeoutSeconds" 5) ($probes.startup | default dict) -}}
{{- $_ := set $startup "failureThreshold" (max 1 (div (int .Values.startupTimeoutSeconds) $startup.periodSeconds)) -}}
{{- $readiness := mergeOverwrite (dict "periodSeconds" 5 "timeoutSeconds" 5) ($probes.readiness | default dict) -}}
{{- $cacheSeconds := kindIs "invalid" .Values.dnsCacheSeconds | ternary 30 .Values.dnsCacheSeconds | int -}}
{{- /* A new pod has a new address, and clients cannot move to it until their caches expire. minReadySeconds would not hold back
evictions. A sole voter cannot restart unnoticed anyway. The margin is for the DNS record to change. */ -}}
{{- if and $cacheSeconds (gt (int .Values.voters) 1) }}{{ $_ := set $readiness "initialDelaySeconds" (add $cacheSeconds 5) }}{{ end -}}
{{- $liveness := mergeOverwrite (dict "periodSeconds" 10 "timeoutSeconds" 10 "failureThreshold" 6) ($probes.liveness | default dict) -}}
# A pod is not ready until it is back in every ISR and has its vote, so rollouts and drains wait for that.
startupProbe:
  {{- include "millrace.probe" (list . "/syncz") | nindent 2 }}
  {{- toYaml $startup | nindent 2 }}
readinessProbe:
  {{- include "millrace.probe" (list . "/readyz") | nindent 2 }}
  {{- toYaml $readiness | nindent 2 }}
# Independent of other brokers: losing the quorum must not restart the survivors.
livenessProbe:
  {{- include "millrace.probe" (list . "/healthz") | nindent 2 }}
  {{- toYaml $liveness | nindent 2 }}
{{- end -}}

{{/* Empty if the kubelet can probe a listener. It asks one port, and cannot present a certificate. */}}
{{- define "millrace.needsOwnProbe" -}}
{{- if or (eq (include "millrace.listeners" . | fromJson).peers.clientAuth "required") (ne (include "millrace.processes" .) "1") }}true{{ end -}}
{{- end -}}

{{/* The number for --probe-port. Empty if it is off. It steps over the ports of listeners. */}}
{{- define "millrace.probePort" -}}
{{- $port := kindIs "invalid" (.Values.probes).port | ternary 8099 (.Values.probes).port | int -}}
{{- if $port -}}
{{- $taken := list -}}
{{- range (include "millrace.listeners" . | fromJson).all }}{{ range .ports }}{{ $taken = append $taken (int .port) }}{{ end }}{{ end -}}
{{- range $taken }}{{ if has $port $taken }}{{ $port = add1 $port | int }}{{ end }}{{ end -}}
{{- $port -}}
{{- end -}}
{{- end -}}

{{/* The action of a probe. Takes the root context and a path. */}}
{{- define "millrace.probe" -}}
{{- $root := index . 0 -}}
{{- $path := index . 1 -}}
{{- $listener := (include "millrace.listeners" $root | fromJson).peers -}}
{{- /* After a disk failure that makes a restart unsafe, the process stays alive, and only its probe port responds. */ -}}
{{- if and (include "millrace.probePort" $root) (or (eq $path "/healthz") (include "millrace.needsOwnProbe" $root)) -}}
httpGet:
  path: {{ $path }}
  port: {{ include "millrace.probePort" $root }}
  scheme: HTTP
{{- else if include "millrace.needsOwnProbe" $root -}}
{{- /* For images up to 0.4. It costs a start of Node, and presents the broker's own certificate. */ -}}
exec:
  command:
    - node
    - -e
    - |
      const host = process.env.POD_NAME + '.{{ include "millrace.podDomain" $root }}'
      const lookup = (name, options, done) => require('node:dns').lookup(process.env.POD_IP, options, done)
      const options = { host, lookup, path: '{{ $path }}' }
      {{- if eq $listener.clientAuth "required" }}
      const read = (name) => require('node:fs').readFileSync('/etc/millrace/tls/' + name)
      Object.assign(options, { cert: read('tls.crt'), key: read('tls.key'), ca: read('ca.crt') })
      {{- else if $listener.tls }}
      options.rejectUnauthorized = false // As in the kubelet's own probes.
      {{- end }}
      const ask = (port) => new Promise((resolve) => {
        require('node:http{{ if $listener.tls }}s{{ end }}')
          .get({ ...options, port }, ({ statusCode }) => resolve(statusCode))
          .on('error', ({ code }) => resolve(code))
      })
      Promise.all(Array.from({ length: {{ include "millrace.processes" $root }} }, (_, index) => ask({{ int $listener.port }} + index))).then((answers) => {
        {{- if eq $path "/healthz" }}
        // A process that crashed is being restarted within the pod; one that hangs makes this probe time out.
        answers = answers.includes(200) ? answers.filter((answer) => answer !== 'ECONNREFUSED') : answers
        {{- end }}
        process.exit(answers.every((answer) => answer === 200) ? 0 : 1)
      })
{{- else -}}
httpGet:
  path: {{ $path }}
  port: {{ (first $listener.ports).name }}
  scheme: {{ if $listener.tls }}HTTPS{{ else }}HTTP{{ end }}
{{- end -}}
{{- end -}}

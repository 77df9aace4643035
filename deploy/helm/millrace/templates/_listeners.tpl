{{/*
The listeners, as JSON:
  all       those in the cluster first, because the host of the first tells the controller which brokers share a machine
  inside    those without `external`
  outside   the others
  peers     the one between brokers
  client    the one for the release's own clients: mirrors, Jobs and Prometheus
  uses      whether any listener has tls, auth and clientCertificates. A broker refuses credentials that none uses
*/}}
{{- define "millrace.listeners" -}}
{{- $given := .Values.listeners | default dict -}}
{{- $hasCertificate := not (empty (include "millrace.tlsSecret" .)) -}}
{{- $inside := list -}}
{{- $outside := list -}}
{{- range $key := prepend (without (keys $given | sortAlpha) "default") "default" -}}
{{- $values := get $given $key | default dict -}}
{{- if dig "enabled" true $values -}}
{{- $isDefault := eq $key "default" -}}
{{- $tls := dig "tls" $hasCertificate $values -}}
{{- $auth := dig "auth" (not (empty $.Values.auth.enabled)) $values -}}
{{- $clientAuth := $values.clientAuth | default (ternary $.Values.tls.clientAuth "none" $tls) -}}
{{- $protocol := printf "%s%s" (ternary "SASL_" "" $auth) (ternary "SSL" "PLAINTEXT" $tls) -}}
{{- $port := ternary $.Values.port $values.port $isDefault | int -}}
{{- $ports := list -}}
{{- range until (include "millrace.processes" $ | int) -}}
{{- $name := printf "%s%s" (ternary "broker" $key $isDefault) (ternary "" (printf "-%d" (add1 .)) (eq . 0)) -}}
{{- $ports = append $ports (dict "name" $name "port" (add $port .)) -}}
{{- end -}}
{{- $flags := list -}}
{{- if $tls }}{{ $flags = append $flags "--tls-ca=/etc/millrace/tls/ca.crt" }}{{ end -}}
{{- if eq $clientAuth "required" }}{{ $flags = concat $flags (list "--tls-cert=/etc/millrace/tls/tls.crt" "--tls-key=/etc/millrace/tls/tls.key") }}{{ end -}}
{{- if $auth }}{{ $flags = append $flags "--username=admin" }}{{ end -}}
{{- $listener := dict "key" $key "name" (ternary $protocol (upper $key) $isDefault) "protocol" $protocol "port" $port "ports" $ports "flags" $flags -}}
{{- $listener = merge $listener (dict "tls" $tls "auth" $auth "clientAuth" $clientAuth "isAnonymous" (and (not $auth) (ne $clientAuth "required"))) -}}
{{- if $values.external -}}
{{- $outside = append $outside (merge $listener (dict "external" $values.external "service" (printf "%s-%s" (include "millrace.name" $) $key))) -}}
{{- else -}}
{{- $inside = append $inside $listener -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $peersKey := .Values.interBrokerListener | default "default" -}}
{{- $peers := dict -}}
{{- range $inside }}{{ if eq .key $peersKey }}{{ $peers = . }}{{ end }}{{ end -}}
{{- if not $peers -}}
{{- fail (printf "Cannot connect the brokers through listener %s: it is missing, disabled or external. Set interBrokerListener to another" $peersKey) -}}
{{- end -}}
{{- /* The release's clients are admin. While anyone has full access, they keep the listener that pods have before a rollout too. */ -}}
{{- $client := $peers -}}
{{- if or (not $peers.isAnonymous) (ne (toString .Values.auth.anonymousAccess) "full") -}}
{{- range $inside }}{{ if and .auth (not $client.auth) }}{{ $client = . }}{{ end }}{{ end -}}
{{- end -}}
{{- $uses := dict -}}
{{- range concat $inside $outside -}}
{{- $uses = merge $uses (dict "tls" .tls "auth" .auth "clientCertificates" (eq .clientAuth "required")) -}}
{{- end -}}
{{- dict "uses" $uses "all" (concat $inside $outside) "inside" $inside "outside" $outside "peers" $peers "client" $client | toJson -}}
{{- end -}}

{{/* The advertised addresses of the listeners without `external`. */}}
{{- define "millrace.inClusterListeners" -}}
{{- range $index, $listener := (include "millrace.listeners" . | fromJson).inside -}}
{{ if $index }},{{ end }}{{ .name }}://$(POD_NAME).{{ include "millrace.podDomain" $ }}:{{ int .port }}
{{- end -}}
{{- end -}}

{{/* The command line that runs `millrace COMMAND` in the first pod. It has no double quotes, which Helm escapes in a log. */}}
{{- define "millrace.exec" -}}
{{- $listener := (include "millrace.listeners" . | fromJson).client -}}
{{- $words := list "millrace COMMAND" -}}
{{- if or $listener.flags (ne (int $listener.port) 9092) -}}
{{- $words = append $words (printf "-b %s-0.%s:%d" (include "millrace.name" .) (include "millrace.podDomain" .) (int $listener.port)) -}}
{{- end -}}
{{- $command := concat $words $listener.flags | join " " -}}
kubectl -n {{ .Release.Namespace }} exec {{ include "millrace.name" . }}-0 -- {{ if $listener.auth }}sh -c 'MILLRACE_PASSWORD=$ADMIN_PASSWORD {{ $command }}'{{ else }}{{ $command }}{{ end }}
{{- end -}}

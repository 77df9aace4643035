{{- if .Values.podMonitor.enabled }}
{{- /* The alert rules expect one job per cluster, with this prefix. */}}
{{- $job := dict "targetLabel" "job" "replacement" (printf "millrace/%s/%s" .Release.Namespace .Release.Name) }}
{{- /* A pod's address changes with each restart; its name does not. */}}
{{- $instance := dict "targetLabel" "instance" "sourceLabels" (list "__meta_kubernetes_pod_name") }}
{{- $listener := (include "millrace.listeners" . | fromJson).client }}
{{- $endpoint := dict "port" (first $listener.ports).name "relabelings" (list $job $instance) }}
{{- with and $listener.tls (include "millrace.tlsSecret" .) }}
{{- $tls := dict "serverName" (include "millrace.bootstrapHost" $) "ca" (dict "secret" (dict "name" . "key" "ca.crt")) }}
{{- $endpoint = merge $endpoint (dict "scheme" "https" "tlsConfig" $tls) }}
{{- end }}
{{- if and $listener.auth (not .Values.podMonitor.endpoint.basicAuth) (not .Values.podMonitor.endpoint.authorization) }}
{{- fail "Cannot scrape brokers with auth.enabled: no credentials. Set podMonitor.endpoint.basicAuth to a user with DESCRIBE on the cluster" }}
{{- end }}
{{- $endpoints := list }}
{{- range $index, $each := $listener.ports }}
{{- $own := mergeOverwrite (deepCopy $endpoint) (deepCopy $.Values.podMonitor.endpoint) }}
{{- if $index }}
{{- /* Each further process of a pod is an instance of its own. */}}
{{- $suffix := dict "targetLabel" "instance" "sourceLabels" (list "__meta_kubernetes_pod_name") "replacement" (printf "${1}:%d" (int $each.port)) }}
{{- $own = merge (dict "port" $each.name "relabelings" (append $own.relabelings $suffix)) $own }}
{{- end }}
{{- $endpoints = append $endpoints $own }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "millrace.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- merge (deepCopy (.Values.podMonitor.labels | default dict)) (include "millrace.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "millrace.selector" . | nindent 6 }}
  podMetricsEndpoints: {{- $endpoints | toYaml | nindent 4 }}
{{- end }}

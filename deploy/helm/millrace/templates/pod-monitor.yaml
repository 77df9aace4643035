{{- if .Values.podMonitor.enabled }}
{{- /* The alert rules expect one job per cluster, with this prefix. */}}
{{- $job := dict "targetLabel" "job" "replacement" (printf "millrace/%s/%s" .Release.Namespace .Release.Name) }}
{{- /* A pod's address changes with each restart; its name does not. */}}
{{- $instance := dict "targetLabel" "instance" "sourceLabels" (list "__meta_kubernetes_pod_name") }}
{{- $endpoint := dict "port" "broker" "relabelings" (list $job $instance) }}
{{- with .Values.tls.secretName }}
{{- $tls := dict "serverName" (include "millrace.bootstrapHost" $) "ca" (dict "secret" (dict "name" . "key" "ca.crt")) }}
{{- $endpoint = merge $endpoint (dict "scheme" "https" "tlsConfig" $tls) }}
{{- end }}
{{- if and .Values.auth.enabled (not .Values.podMonitor.endpoint.basicAuth) (not .Values.podMonitor.endpoint.authorization) }}
{{- fail "Cannot scrape brokers with auth.enabled: no credentials. Set podMonitor.endpoint.basicAuth to a user with DESCRIBE on the cluster" }}
{{- end }}
{{- $endpoints := list }}
{{- range $index, $each := (include "millrace.ports" . | fromYaml).ports }}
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
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
    {{- with .Values.podMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "millrace.selector" . | nindent 6 }}
  podMetricsEndpoints: {{- $endpoints | toYaml | nindent 4 }}
{{- end }}

{{- /* Takes the root context, a name, the user's options, and the fields of `spec` that those cannot change. */ -}}
{{- define "millrace.service" -}}
{{- $options := index . 2 | default dict -}}
apiVersion: v1
kind: Service
metadata: {{- include "millrace.metadata" (list (index . 0) (index . 1) $options) | nindent 2 }}
{{- $own := index . 3 }}
spec: {{- merge $own (omit ($options.spec | default dict) "selector") | toYaml | nindent 2 }}
{{- end -}}

{{- $name := include "millrace.name" . }}
{{- $listeners := include "millrace.listeners" . | fromJson }}
{{- $selector := include "millrace.selector" . | fromYaml }}
{{- $allPorts := list }}
{{- $firstPorts := list }}
{{- range $listeners.inside }}
{{- range $index, $each := .ports }}
{{- $port := dict "name" .name "port" (int .port) "targetPort" .name }}
{{- $allPorts = append $allPorts $port }}
{{- if not $index }}{{ $firstPorts = append $firstPorts $port }}{{ end }}
{{- end }}
{{- end }}
# Brokers must find each other before any of them can be ready.
{{ include "millrace.service" (list . (printf "%s-headless" $name) .Values.headlessService (dict "clusterIP" "None" "publishNotReadyAddresses" true "selector" $selector "ports" $allPorts)) }}
---
# The bootstrap address for clients.
{{- $spec := dict "selector" $selector "ports" $firstPorts }}
{{- with (.Values.service).type }}{{ $_ := set $spec "type" . }}{{ end }}
{{ include "millrace.service" (list . $name .Values.service $spec) }}
{{- range $listener := $listeners.outside }}
{{- $external := .external }}
{{- $port := dict "name" .key "port" (int .port) "targetPort" .key }}
{{- with $external.nodePort }}{{ $_ := set $port "nodePort" (int .) }}{{ end }}
---
# The bootstrap address outside the cluster.
{{ include "millrace.service" (list $ .service $external.bootstrap (dict "type" $external.type "selector" $selector "ports" (list $port))) }}
{{- range $pod := until (int $.Values.replicas) }}
{{- $ports := list }}
{{- range $index, $each := $listener.ports }}
{{- $port := dict "name" .name "port" (int .port) "targetPort" .name }}
{{- with $external.nodePort }}{{ $_ := set $port "nodePort" (add . 1 (mul $pod (len $listener.ports)) $index) }}{{ end }}
{{- $ports = append $ports $port }}
{{- end }}
{{- $options := $external.brokers | default dict | toJson | replace "{pod}" (toString $pod) | fromJson }}
{{- /* Clients that connect to the pod's own node need no second hop, and the broker sees their addresses. */}}
{{- if and (eq $external.type "NodePort") (not $external.host) }}
{{- $options = merge $options (dict "spec" (dict "externalTrafficPolicy" "Local")) }}
{{- end }}
{{- $podSelector := merge (dict "statefulset.kubernetes.io/pod-name" (printf "%s-%d" $name $pod)) $selector }}
---
# A broker can lead partitions before its pod is ready.
{{ include "millrace.service" (list $ (printf "%s-%d" $listener.service $pod) $options (dict "type" $external.type "publishNotReadyAddresses" true "selector" $podSelector "ports" $ports)) }}
{{- end }}
{{- end }}

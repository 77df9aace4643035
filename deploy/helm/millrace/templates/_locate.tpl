{{/* What files/locate.mjs needs, as JSON. Empty if a pod has nothing to find out. Like the settings, it does not depend on replicas. */}}
{{- define "millrace.locatePlan" -}}
{{- $rackLabel := (.Values.rack).nodeLabel | default "" -}}
{{- $readsNodes := ne $rackLabel "" -}}
{{- $readsServices := false -}}
{{- $listeners := list -}}
{{- range (include "millrace.listeners" . | fromJson).outside -}}
{{- $listeners = append $listeners (merge (pick . "name" "port" "service") (pick .external "type" "host" "nodePort" "nodeAddressType")) -}}
{{- with .external -}}
{{- if and (eq .type "NodePort") .nodeAddressType (not .host) }}{{ $readsNodes = true }}{{ end -}}
{{- if not (ternary .nodePort .host (eq .type "NodePort")) }}{{ $readsServices = true }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $plan := dict -}}
{{- if or $rackLabel $listeners -}}
{{- $plan = dict "rackLabel" $rackLabel "listeners" $listeners "readsNodes" $readsNodes "readsServices" $readsServices "namespace" .Release.Namespace "processes" (include "millrace.processes" . | int) "output" "/run/millrace/location" "credentials" "/run/kubernetes" -}}
{{- end -}}
{{- toJson $plan -}}
{{- end -}}

{{- define "millrace.readsApi" -}}
{{- with include "millrace.locatePlan" . | fromJson }}{{ if or .readsNodes .readsServices }}true{{ end }}{{ end -}}
{{- end -}}

{{- define "millrace.serviceAccountName" -}}
{{ .Values.serviceAccountName | default (empty (include "millrace.readsApi" .) | ternary "" (include "millrace.name" .)) }}
{{- end -}}

{{- define "millrace.locateContainer" -}}
- name: locate
  {{- include "millrace.image" . | nindent 2 }}
  command: [node, --input-type=module, --eval]
  args:
    - {{ include "millrace.literal" (.Files.Get "files/locate.mjs") }}
  env:
    {{- include "millrace.podVariables" . | nindent 4 }}
    - name: NODE_NAME
      valueFrom:
        fieldRef:
          fieldPath: spec.nodeName
    - name: NODE_IP
      valueFrom:
        fieldRef:
          fieldPath: status.hostIP
    - name: IN_CLUSTER_LISTENERS
      value: {{ include "millrace.inClusterListeners" . | quote }}
    - name: PLAN
      value: {{ include "millrace.literal" (include "millrace.locatePlan" .) }}
  terminationMessagePolicy: FallbackToLogsOnError
  securityContext: {{- toYaml .Values.securityContext | nindent 4 }}
  # The broker's, which reserves nothing more and keeps the pod's class of service.
  resources: {{- include "millrace.resources" . | nindent 4 }}
  volumeMounts:
    - name: location
      mountPath: /run/millrace
    {{- if include "millrace.readsApi" . }}
    # The broker's container gets no token.
    - name: kubernetes-api
      mountPath: /run/kubernetes
      readOnly: true
    {{- end }}
{{- end -}}

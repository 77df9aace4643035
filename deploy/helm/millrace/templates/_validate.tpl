{{- define "millrace.validate" -}}
{{- $name := include "millrace.name" . -}}
{{- if and (regexMatch "^[0-9]" $name) (not (lookup "v1" "Service" .Release.Namespace $name)) -}}
{{- fail "Cannot name the Services: the release name begins with a digit. Choose one that begins with a letter" -}}
{{- end -}}
{{- if and (gt (int .Values.replicas) 0) (lt (int .Values.replicas) (int .Values.voters)) -}}
{{- fail "Cannot run fewer replicas than voters: a new cluster waits for every voter. Lower voters or raise replicas" -}}
{{- end -}}
{{- if and (ne .Values.tls.clientAuth "none") (not (include "millrace.tlsSecret" .)) -}}
{{- fail "Cannot use tls.clientAuth: TLS is off. Set tls.secretName" -}}
{{- end -}}
{{- if not (kindIs "bool" .Values.auth.enabled) -}}
{{- fail "Cannot choose whether clients log in: auth.enabled is not set. Set it to true, or to false if any pod may read, write and delete everything" -}}
{{- end -}}
{{- include "millrace.validateListeners" . -}}
{{- if gt (int (.Values.processes | default 1)) 1 -}}
{{- $limit := ((.Values.resources).limits).memory | toString -}}
{{- $neededMiB := include "millrace.missingMemory" . -}}
{{- if and (regexMatch "^[0-9]+[MG]i$" $limit) $neededMiB -}}
{{- fail (printf "Cannot run %d processes within a memory limit of %s: they can use %sMi. Raise resources.limits.memory or lower heapMiB" (int .Values.processes) $limit $neededMiB) -}}
{{- end -}}
{{- end -}}
{{- $derived := include "millrace.settings" . | fromYaml -}}
{{- if (.Values.rack).nodeLabel }}{{ $_ := set $derived "broker.rack" "" }}{{ end -}}
{{- range $key, $value := .Values.settings -}}
{{- if and (ne $key "cluster.secret") (include "millrace.isSecretSetting" $key) (not (has (toString $value) (list "" "none"))) -}}
{{- fail (printf "Cannot set %s in settings: anyone who may read pods would see it. Put it in a Secret, and pass it in extraEnv as MILLRACE_%s" $key ($key | replace "_" "__" | replace "-" "___" | replace "." "_" | upper)) -}}
{{- end -}}
{{- if or (hasKey $derived $key) (has $key (list "advertised.listeners" "broker.id" "log.dirs" "cluster.secret" "ssl.client.auth")) -}}
{{- fail (printf "Cannot set %s in settings: the chart derives it from other values" $key) -}}
{{- end -}}
{{- end -}}
{{- if and (include "millrace.checksUpgrades" .) (not (.Values.upgradeCheck).force) -}}
{{- include "millrace.validateChange" . -}}
{{- end -}}
{{- end -}}

{{/* Takes the name of a setting. Empty unless the broker hides its value. */}}
{{- define "millrace.isSecretSetting" -}}
{{- regexFind `(^|\.)(cluster\.secret(\.accepted)?|password|sasl\.(jaas\.config|bootstrap\.users|token\.secrets)|ssl\.keystore\.key|secret\.access\.key|session\.token)$` . -}}
{{- end -}}

{{- define "millrace.validateListeners" -}}
{{- $listeners := include "millrace.listeners" . | fromJson -}}
{{- $processes := include "millrace.processes" . | int -}}
{{- $taken := dict -}}
{{- $nodePorts := dict -}}
{{- $serviceType := (.Values.service).type | default ((.Values.service).spec).type -}}
{{- $isPublished := or (has (toString $serviceType) (list "NodePort" "LoadBalancer")) (not (empty ((.Values.service).spec).externalIPs)) -}}
{{- $certManager := .Values.tls.certManager | default dict -}}
{{- range $listener := $listeners.all -}}
{{- if and .tls (not (include "millrace.tlsSecret" $)) -}}
{{- fail (printf "Cannot use TLS on listener %s: there is no certificate. Set tls.secretName or tls.certManager.issuerRef" .key) -}}
{{- end -}}
{{- if and (not .tls) (ne .clientAuth "none") -}}
{{- fail (printf "Cannot use clientAuth on listener %s: its TLS is off" .key) -}}
{{- end -}}
{{- if and .auth (not $.Values.auth.enabled) -}}
{{- fail (printf "Cannot require logins on listener %s: there are no users. Set auth.enabled" .key) -}}
{{- end -}}
{{- if and $.Values.auth.enabled .isAnonymous (not $.Values.auth.anonymousAccess) -}}
{{- fail (printf "Cannot leave listener %s without logins: ACLs would deny its clients everything. Set auth.anonymousAccess to full, or to acls" .key) -}}
{{- end -}}
{{- if and .external .isAnonymous (eq (toString $.Values.auth.anonymousAccess) "full") -}}
{{- fail (printf "Cannot open listener %s to the outside: with auth.anonymousAccess=full its clients would be super users. Require logins there" .key) -}}
{{- end -}}
{{- if and (not .external) .isAnonymous (eq (toString $.Values.auth.anonymousAccess) "full") $isPublished -}}
{{- fail (printf "Cannot open listener %s to the outside by service.type or externalIPs: with auth.anonymousAccess=full its clients would be super users" .key) -}}
{{- end -}}
{{- if and ($.Values.httpGateway).enabled .isAnonymous (not (regexMatch "(?i)http.gateway.(post|stream).topics" (toJson (list $.Values.settings $.Values.extraEnv)))) -}}
{{- fail (printf "Cannot serve the HTTP gateway on listener %s: it has no logins, and no topics are listed. Add http.gateway.post.topics or http.gateway.stream.topics to settings" .key) -}}
{{- end -}}
{{- $written := get ($.Values.listeners | default dict) .key | default dict -}}
{{- $isOutside := or (not (empty .external)) $isPublished -}}
{{- if and $isOutside .isAnonymous (not (hasKey $written "auth")) -}}
{{- fail (printf "Cannot open listener %s to the outside without logins: anyone who reaches it could read, write and delete everything. Set auth.enabled=true, or listeners.%s.auth=false" .key .key) -}}
{{- end -}}
{{- if and (or $isOutside .auth) (not .tls) (not (hasKey $written "tls")) -}}
{{- fail (printf "Cannot open listener %s without TLS: %s would travel unencrypted. Set tls.secretName or tls.certManager.issuerRef, or listeners.%s.tls=false" .key (ternary "passwords" "records" .auth) .key) -}}
{{- end -}}
{{- if gt (add .port $processes) 65536 -}}
{{- fail "Cannot give each process a port: the last would be above 65535. Lower port" -}}
{{- end -}}
{{- range .ports -}}
{{- with get $taken (toString (int .port)) -}}
{{- fail (printf "Cannot open listener %s: listener %s has one of its ports. Each needs %d, one for each process" $listener.key . $processes) -}}
{{- end -}}
{{- $_ := set $taken (toString (int .port)) $listener.key -}}
{{- end -}}
{{- with .external -}}
{{- if and (eq .type "NodePort") (gt $processes 1) (not .nodePort) -}}
{{- fail (printf "Cannot give the processes of listener %s consecutive node ports: Kubernetes would choose them. Set its nodePort" $listener.key) -}}
{{- end -}}
{{- if .nodePort -}}
{{- range untilStep (int .nodePort) (add .nodePort 1 (mul $.Values.replicas $processes) | int) 1 -}}
{{- with get $nodePorts (toString .) -}}
{{- fail (printf "Cannot open listener %s: listener %s has one of its node ports. Each needs one for bootstrapping, and one for each broker" $listener.key .) -}}
{{- end -}}
{{- $_ := set $nodePorts (toString .) $listener.key -}}
{{- end -}}
{{- end -}}
{{- if and $listener.tls $certManager.issuerRef (not .host) (not $certManager.ipAddresses) -}}
{{- fail (printf "Cannot ask for a certificate for listener %s: its addresses are not known yet. Set its external.host, or list them in tls.certManager.ipAddresses" $listener.key) -}}
{{- end -}}
{{- if and (eq .type "LoadBalancer") .host (not (contains "{pod}" .host)) -}}
{{- fail (printf "Cannot advertise %s for every broker: each has its own load balancer. Put {pod} in the host" .host) -}}
{{- end -}}
{{- if gt (len (printf "%s-%d" $listener.service (sub $.Values.replicas 1))) 63 -}}
{{- fail (printf "Cannot name the Services of listener %s: they would have more than 63 characters. Shorten its name" $listener.key) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Rejects what a new pod would find out only after the old one has stopped. It sees nothing without cluster access. */}}
{{- define "millrace.validateChange" -}}
{{- $override := "To upgrade anyway, add --set upgradeCheck.force=true" -}}
{{- with $running := include "millrace.running" . | fromJson -}}
{{- $settings := include "millrace.settings" $ | fromYaml -}}
{{- if and .readyReplicas .clusterId (ne .clusterId (get $settings "cluster.id")) -}}
{{- fail (printf "Cannot change clusterId: the volumes belong to cluster %s. %s" .clusterId $override) -}}
{{- end -}}
{{- $ports := list -}}
{{- range (include "millrace.listeners" $ | fromJson).all }}{{ $ports = append $ports (int .port) }}{{ end -}}
{{- if and (gt (int .readyReplicas) 1) (gt (int $.Values.replicas) 1) .peerPort (not (has (int .peerPort) $ports)) -}}
{{- fail (printf "Cannot close port %d: the running brokers connect to each other there. Change interBrokerListener in one upgrade, and close the port in the next. %s" (int .peerPort) $override) -}}
{{- end -}}
{{- if and (int $.Values.replicas) (lt (int $.Values.replicas) (int .stoppedReplicas)) -}}
{{- fail (printf "Cannot start only %d pods: the cluster stopped with %d, whose partitions cannot be checked. Start all of them first. %s" (int $.Values.replicas) (int .stoppedReplicas) $override) -}}
{{- end -}}
{{- $secretName := include "millrace.secretName" $ -}}
{{- $isRotating := regexMatch "(?i)cluster[._]secret[._]accepted" (toJson (list $.Values.settings $.Values.extraEnv)) -}}
{{- if and (gt (int .readyReplicas) 1) .secretName (ne .secretName $secretName) (not $isRotating) -}}
{{- $before := get ((lookup "v1" "Secret" $.Release.Namespace .secretName).data | default dict) "cluster-secret" -}}
{{- $after := get ((lookup "v1" "Secret" $.Release.Namespace $secretName).data | default dict) "cluster-secret" -}}
{{- /* The Job reports a missing existingSecret. */ -}}
{{- if and $before (ne $before $after) (or $after (not $.Values.existingSecret)) -}}
{{- fail (printf "Cannot use Secret %s: its cluster-secret is not that of the running pods, so new pods could not join them. Copy it from Secret %s. %s" $secretName .secretName $override) -}}
{{- end -}}
{{- end -}}
{{- with ($.Values.remoteStorage).existingSecret -}}
{{- if not (lookup "v1" "Secret" $.Release.Namespace .) -}}
{{- fail (printf "Cannot restart the pods: Secret %s of remoteStorage is missing. Create it first. %s" . $override) -}}
{{- end -}}
{{- end -}}
{{- with $label := ($.Values.rack).nodeLabel -}}
{{- if ne $label $running.rackLabel -}}
{{- $labels := dict -}}
{{- range (lookup "v1" "Node" "" "").items }}{{ $labels = merge $labels .metadata.labels }}{{ end -}}
{{- if not (hasKey $labels $label) -}}
{{- fail (printf "Cannot take racks from the label %s: no node has it. %s" $label $override) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "millrace.checksUpgrades" -}}
{{- if ne (toString (.Values.upgradeCheck).enabled) "false" }}true{{ end -}}
{{- end -}}

{{/* What the installed StatefulSet runs, as JSON. Empty if there is none, or no cluster access. */}}
{{- define "millrace.running" -}}
{{- $running := dict -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "millrace.name" .) -}}
{{- $pod := .spec.template.spec -}}
{{- $annotations := .metadata.annotations | default dict -}}
{{- $running = dict "replicas" (int .spec.replicas) "readyReplicas" (int (.status).readyReplicas) "processes" 1 "serviceAccountName" $pod.serviceAccountName -}}
{{- $running = merge $running (dict "checksum" (get $annotations "checksum/pod-template") "rackLabel" (get $annotations "millrace/rack-label")) -}}
{{- $_ := set $running "stoppedReplicas" (int .spec.replicas | eq 0 | ternary (get $annotations "millrace/stopped-replicas") "0" | int) -}}
{{- range (first $pod.containers).env -}}
{{- if eq .name "MILLRACE_CLUSTER_SECRET" }}{{ $_ := set $running "secretName" ((.valueFrom).secretKeyRef).name }}{{ end -}}
{{- end -}}
{{- range (first $pod.containers).args -}}
{{- if hasPrefix "--processes=" . }}{{ $_ := set $running "processes" (trimPrefix "--processes=" . | int) }}{{ end -}}
{{- if hasPrefix "--set=cluster.id=" . }}{{ $_ := set $running "clusterId" (trimPrefix "--set=cluster.id=" .) }}{{ end -}}
{{- if hasPrefix "--set=controller.quorum.voters=" . }}{{ $_ := set $running "peerPort" (regexFind "[0-9]+$" . | int) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- toJson $running -}}
{{- end -}}

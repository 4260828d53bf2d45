{{/* Rejects the combinations of values that the schema cannot express. */}}
{{- define "stint.validate" -}}
{{- if and (eq .Values.mode "proxy") (not .Values.proxy.backends) -}}
{{- fail "mode is proxy, but proxy.backends is empty: list the URLs of your API, such as http://shop:3000" -}}
{{- end -}}
{{- if and (eq .Values.mode "serve") .Values.proxy.backends -}}
{{- fail "proxy.backends has no effect with mode serve: set mode to proxy" -}}
{{- end -}}
{{- if and .Values.existingConfigMap.name (or .Values.policies .Values.tables) -}}
{{- fail "policies and tables have no effect with existingConfigMap.name: put them into that ConfigMap" -}}
{{- end -}}
{{- range include "stint.policyFiles" . | fromJsonArray -}}
{{- if hasKey ($.Values.tables | default dict) . -}}
{{- fail (printf "the table %s has the file name of a policy: rename one of them" .) -}}
{{- end -}}
{{- end -}}
{{- if and .Values.podMonitor.enabled (not .Values.podMonitor.tokenSecret) -}}
{{- if or .Values.auth.existingSecret (not (regexMatch "read|steer|admin" (dig "tokens" "prometheus" "" .Values.auth))) -}}
{{- fail "the chart generates no token named prometheus that can read metrics: set podMonitor.tokenSecret" -}}
{{- end -}}
{{- end -}}
{{- $execToken := dig "execToken" "" .Values.auth -}}
{{- if and (not (has $execToken (list "" "ops"))) (not .Values.auth.existingSecret) (not (dig "tokens" $execToken "" .Values.auth)) -}}
{{- fail (printf "auth.execToken is %s, but auth.tokens has no such token" $execToken) -}}
{{- end -}}
{{- $service := .Values.proxy.service -}}
{{- range list "loadBalancerClass" "loadBalancerIP" "loadBalancerSourceRanges" -}}
{{- if and (index $service .) (ne $service.type "LoadBalancer") -}}
{{- fail (printf "proxy.service.%s has no effect with the type %s: set proxy.service.type to LoadBalancer" . $service.type) -}}
{{- end -}}
{{- end -}}
{{- if and $service.nodePort (eq $service.type "ClusterIP") -}}
{{- fail "proxy.service.nodePort has no effect with the type ClusterIP: set proxy.service.type to NodePort" -}}
{{- end -}}
{{- if and (.Values.ingress).enabled (not .Values.ingress.hosts) -}}
{{- fail "ingress.hosts is empty: list the hosts, such as [{host: api.example.com}]" -}}
{{- end -}}
{{- if and (.Values.httpRoute).enabled (not .Values.httpRoute.parentRefs) -}}
{{- fail "httpRoute.parentRefs is empty: name your Gateway, such as [{name: public}]" -}}
{{- end -}}
{{- include "stint.validateTrustedProxies" . -}}

{{/* The Services, probes and volumes depend on these flags. */}}
{{- $valueFor := dict
  "policy" "policies" "data" "persistence" "reload-interval" "reloadInterval" "leave-timeout" "terminationGracePeriodSeconds"
  "backend" "proxy.backends" "listen" "proxy.service" "grpc" "grpc.enabled" "resp" "resp.enabled"
  "secret-file" "auth" "token-file" "auth" "tls-cert" "tls.secretName" "tls-key" "tls.secretName" -}}
{{- $fixed := list "name" "port" "bind" "admin-bind" "checks-bind" "peers-bind" "gossip-bind" "advertise" "validate" -}}
{{- range $flag, $_ := .Values.settings -}}
{{- if hasKey $valueFor $flag -}}
{{- fail (printf "settings.%s is set by the chart: use the value %s instead" $flag (get $valueFor $flag)) -}}
{{- else if has $flag $fixed -}}
{{- fail (printf "settings.%s is set by the chart: remove it" $flag) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The sample policy trusts no proxy by default, so it would count all clients behind a gateway as one. */}}
{{- define "stint.validateTrustedProxies" -}}
{{- $isSet := kindIs "slice" .Values.trustedProxies -}}
{{- $advice := "set trustedProxies to the addresses of your gateway's pods, such as [10.244.7.0/24], or to [] if clients connect directly" -}}
{{- if or .Values.policies .Values.existingConfigMap.name -}}
{{- if .Values.trustedProxies -}}
{{- fail "trustedProxies has no effect on your own policies: list the proxies in their client_ip.trusted_proxies" -}}
{{- end -}}
{{- else if not $isSet -}}
{{- if or (.Values.ingress).enabled (.Values.httpRoute).enabled -}}
{{- fail (printf "the sample policy would count all clients of the Ingress or the Gateway as one: %s" $advice) -}}
{{- end -}}
{{- $installed := lookup "v1" "ConfigMap" (include "stint.namespace" .) (printf "%s-policy" (include "stint.name" .)) -}}
{{- if contains "trusted_proxies: [private]" (dig "data" "policy.yaml" "" $installed) -}}
{{- fail (printf "the sample policy no longer trusts all private addresses: %s" $advice) -}}
{{- end -}}
{{- end -}}
{{- end }}

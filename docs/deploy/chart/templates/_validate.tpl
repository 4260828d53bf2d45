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

{{/* The Services, probes and volumes depend on these flags. */}}
{{- $valueFor := dict
  "policy" "policies" "data" "persistence" "reload-interval" "reloadInterval" "leave-timeout" "leaveTimeoutSeconds"
  "backend" "proxy.backends" "listen" "proxy.service" "grpc" "grpc.enabled" "resp" "resp.enabled"
  "secret-file" "auth" "token-file" "auth" "tls-cert" "tls.secretName" "tls-key" "tls.secretName" -}}
{{- $fixed := list "name" "port" "bind" "admin-bind" "checks-bind" "peers-bind" "gossip-bind" "advertise" -}}
{{- range $flag, $_ := .Values.settings -}}
{{- if hasKey $valueFor $flag -}}
{{- fail (printf "settings.%s is set by the chart: use the value %s instead" $flag (get $valueFor $flag)) -}}
{{- else if has $flag $fixed -}}
{{- fail (printf "settings.%s is set by the chart: remove it" $flag) -}}
{{- end -}}
{{- end -}}
{{- end }}

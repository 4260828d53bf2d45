{{- /* One template renders all Secrets, because a new token and its hash must come from one random value. */}}
{{- if not .Values.auth.existingSecret }}
{{- $name := include "stint.name" . }}
{{- $tokenFile := "" }}
{{- range $owner, $roles := .Values.auth.tokens }}
{{- if $roles }}
{{- $secretName := printf "%s-token-%s" $name $owner }}
{{- $token := include "stint.installed" (list $ $secretName "token") | trim | default (printf "stint_%s" (randAlphaNum 32)) }}
{{- $tokenFile = printf "%s%s %s sha256:%s\n" $tokenFile $owner $roles (sha256sum $token) }}
---
# A token for its owner to read. The nodes get only its hash.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secretName }}
  labels:
    {{- include "stint.labels" $ | nindent 4 }}
data:
  token: {{ b64enc $token | quote }}
{{- end }}
{{- end }}
{{- if not $tokenFile }}
{{- fail "auth.tokens is empty, so nobody could call the nodes: add a token, such as ops: admin" }}
{{- end }}
---
# The cluster secret and the hashes of the tokens. It outlives the release, as the volumes do.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "stint.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  secret: {{ include "stint.installed" (list . $name "secret") | default (randAlphaNum 44) | b64enc | quote }}
  accept-secret: {{ include "stint.installed" (list . $name "accept-secret") | b64enc | quote }}
  tokens: {{ b64enc $tokenFile | quote }}
{{- end }}

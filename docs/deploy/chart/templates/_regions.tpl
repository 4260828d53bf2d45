{{/* The parts of other objects for joined regions. Each is empty without regions.others, except for the hash key. */}}

{{/* A release that has lost its last other region must keep its hash key. */}}
{{- define "stint.hasHashKey" -}}
{{- if and (.Values.regions).name .Values.regions.secretName (ne (toString .Values.regions.hashKey) "false") }}true{{ end }}
{{- end }}

{{- define "stint.regionArgs" -}}
{{- if (.Values.regions).others }}
{{- if not (and .Values.regions.name .Values.regions.secretName) }}
{{- fail "regions.others needs regions.name, the name of this region, and regions.secretName: see docs/guides/kubernetes.md" }}
{{- end }}
{{- if not (or .Values.auth.existingSecret .Values.regions.tokenHashes) }}
{{- fail "regions.tokenHashes is empty, so no other region could call: add the sha256:… that stint token has printed" }}
{{- end }}
- {{ printf "--region=%s" .Values.regions.name | quote }}
{{- range $name, $url := .Values.regions.others }}
- {{ printf "--regions=%s=%s" $name $url | quote }}
{{- end }}
- --region-token-file=/run/secrets/regions/token
{{- if .Values.regions.privateCA }}
- --region-ca=/run/secrets/regions/ca.crt
{{- end }}
{{- end }}
{{- if include "stint.hasHashKey" . }}
- --hash-key-file=/run/secrets/regions/hash-key
{{- end }}
{{- end }}

{{- define "stint.regionTokens" -}}
{{- range (.Values.regions).tokenHashes }}{{ printf "regions region %s\n" . }}{{ end }}
{{- end }}

{{- define "stint.regionMount" -}}
{{- if or (.Values.regions).others (include "stint.hasHashKey" .) }}
            - { name: regions, mountPath: /run/secrets/regions, readOnly: true }
{{- end }}
{{- end }}

{{- define "stint.regionVolume" -}}
{{- if or (.Values.regions).others (include "stint.hasHashKey" .) }}
        - name: regions
          secret:
            secretName: {{ quote .Values.regions.secretName }}
            defaultMode: 0440
{{- end }}
{{- end }}

{{- define "stint.regionIngressRule" -}}
{{- if and (.Values.regions).others .Values.regions.from }}
    - from:                            # other regions
        {{- toYaml .Values.regions.from | nindent 8 }}
      ports:
        - { port: checks }
{{- end }}
{{- end }}

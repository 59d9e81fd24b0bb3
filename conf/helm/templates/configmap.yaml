{{- $name := include "aurora-mysql.name" . }}
{{- $settings := include "aurora-mysql.settings" . | fromJson }}
{{- $peers := list }}
{{- range until (add1 .Values.readers | int) }}
{{- $peers = append $peers (printf "%s-%d.%s" $name . (include "aurora-mysql.podDomain" $)) }}
{{- end }}
{{- $_ := set $settings.machines "peers" (join ", " $peers) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "aurora-mysql.configName" . }}
  labels:
    {{- include "aurora-mysql.labels" . | nindent 4 }}
  annotations:
    # The pods that a rollout has not reached still need the previous settings.
    helm.sh/resource-policy: keep
data:
  {{- /* JSON's strings, numbers and Booleans are valid TOML. */}}
  cluster.toml: |
    {{- range $section, $values := $settings }}
    [{{ $section }}]
    {{- range $key, $value := $values }}
    {{ $key }} = {{ toRawJson $value }}
    {{- end }}
    {{- end }}

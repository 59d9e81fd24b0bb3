{{- $labels := include "aurora-mysql.labels" . | fromYaml | merge (deepCopy .Values.prometheus.labels) }}
{{- if .Values.prometheus.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "aurora-mysql.name" . | quote }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "aurora-mysql.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        # Unlike its address, a pod's name survives a restart.
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
{{- with .Values.prometheus.rules }}
{{- $rules := fromYaml . }}
{{- if not $rules.groups }}
{{- fail "prometheus.rules must be the text of a rule file. Pass --set-file prometheus.rules=conf/alerts.yml." }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "aurora-mysql.name" $ | quote }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  {{- toYaml $rules | nindent 2 }}
{{- end }}

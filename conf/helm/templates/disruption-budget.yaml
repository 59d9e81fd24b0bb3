apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "aurora-mysql.name" . | quote }}
  labels:
    {{- include "aurora-mysql.labels" . | nindent 4 }}
spec:
  # Writes need two of the three pods that store the data.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "aurora-mysql.selector" . | nindent 6 }}

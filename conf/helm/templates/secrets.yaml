{{- /*
Each Secret is generated once, and then copied from the cluster. Without access to the cluster, as in `helm template`, every
rendering has new values. `immutable` then keeps them from replacing the ones that the data depends on.
*/}}
{{- $name := include "aurora-mysql.name" . }}
{{- $namespace := .Release.Namespace }}

{{- if not .Values.admin.existingSecret }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "aurora-mysql.keptMetadata" (list . "admin") | nindent 2 }}
immutable: true
data:
  password: {{ lookup "v1" "Secret" $namespace (print $name "-admin") | dig "data" "password" (randAlphaNum 32 | b64enc) | quote }}
{{- end }}

{{- if not .Values.peers.existingSecret }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "aurora-mysql.keptMetadata" (list . "peers") | nindent 2 }}
immutable: true
data:
  secret: {{ lookup "v1" "Secret" $namespace (print $name "-peers") | dig "data" "secret" (randAlphaNum 48 | b64enc) | quote }}
{{- end }}

{{- if and .Values.encryption.enabled (not .Values.encryption.existingSecret) }}
{{- $key := lookup "v1" "Secret" $namespace (print $name "-encryption") | dig "data" "key" "" }}
{{- if not $key }}
{{- $advice := "Put that key into a Secret, and name it in encryption.existingSecret. For unencrypted data, set encryption.enabled=false." }}
{{- if .Values.restore.from }}
{{- fail (printf "A new encryption key can't open the backup in %s, which needs its own key. %s" .Values.restore.from $advice) }}
{{- end }}
{{- range until 3 }}
{{- $claim := printf "data-%s-%d" $name . }}
{{- if lookup "v1" "PersistentVolumeClaim" $namespace $claim }}
{{- fail (printf "The volume %s exists, but the Secret %s-encryption with its key doesn't. %s" $claim $name $advice) }}
{{- end }}
{{- end }}
{{- $key = printf "aurora-mysql-key 1 %s %s\n" (randBytes 32 | sha256sum | trunc 16) (randBytes 32) | b64enc }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "aurora-mysql.keptMetadata" (list . "encryption") | nindent 2 }}
immutable: true
data:
  key: {{ $key | quote }}
{{- end }}

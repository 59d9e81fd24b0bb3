{{/* The memory for an instance's caches. The rest of the limit is for its sessions and the pod's other processes. */}}
{{- define "aurora-mysql.cacheBytes" -}}
{{- $limit := toString . -}}
{{- $units := dict "M" 1e6 "G" 1e9 "T" 1e12 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- $bytes := mulf (regexFind "^[0-9.]+" $limit) (get $units (regexFind "[A-Za-z]+$" $limit)) | int64 -}}
{{- if lt $bytes 2000000000 -}}
{{- fail (printf "resources.limits.memory is %s, but a pod needs at least 2G." $limit) -}}
{{- end -}}
{{- sub (div (mul $bytes 3) 4) 1073741824 -}}
{{- end -}}

{{/*
The addresses that IAM tokens may name for an endpoint. The console shows the first, which is the Service's full name. The
argument is a list of the root context and the endpoint.
*/}}
{{- define "aurora-mysql.advertised" -}}
{{- $values := (first .).Values -}}
{{- $hosts := list -}}
{{- range concat (include "aurora-mysql.serviceHosts" . | fromJsonArray | reverse) $values.tls.extraNames -}}
{{- /* A certificate may have other names, such as wildcards, which the setting would refuse. */ -}}
{{- if and (regexMatch "^(?i)([a-z0-9]([a-z0-9-]*[a-z0-9])?(\\.|$))+$" .) (not (regexMatch "(^|\\.)[0-9]+$" .)) -}}
{{- $hosts = append $hosts . -}}
{{- end -}}
{{- end -}}
{{- range $values.tls.extraAddresses -}}
{{- $hosts = append $hosts (contains ":" . | ternary (print "[" . "]") .) -}}
{{- end -}}
{{- $port := print ":" (get $values.services (last .)).port -}}
{{- print (join (print $port ", ") $hosts) $port -}}
{{- end -}}

{{/* The settings that `settings` may replace. */}}
{{- define "aurora-mysql.defaultSettings" -}}
cluster:
  name: {{ include "aurora-mysql.name" . | quote }}
machines:
  remove_lost_after_s: 120
failover:
  machine_timeout_s: 3
{{- if (.Values.console).enabled }}
endpoints:
  {{- range $endpoint, $_ := omit (include "aurora-mysql.endpoints" . | fromYaml) "console" }}
  {{ print "advertised_" $endpoint | trimSuffix "_writer" | replace "-" "_" }}: {{ include "aurora-mysql.advertised" (list $ $endpoint) | quote }}
  {{- end }}
{{- end }}
{{- with ((.Values.resources).limits).memory }}
engine:
  memory_bytes: {{ include "aurora-mysql.cacheBytes" . }}
{{- end }}
{{- end -}}

{{/* The settings that the other templates depend on, or that have a value of their own. */}}
{{- define "aurora-mysql.fixedSettings" -}}
{{- $ports := include "aurora-mysql.endpoints" . | fromYaml -}}
cluster:
  # Below the volume's top directory, whose mode tells the kubelet that it needn't change the files' modes again.
  data_dir: /var/lib/aurora-mysql/data/cluster
  engine_version: {{ .Values.engineVersion | quote }}
  log_to_stderr: true
endpoints:
  host: 0.0.0.0
  port: {{ $ports.writer }}
  reader_host: 0.0.0.0
  reader_port: {{ $ports.reader }}
  routing: true
  routing_host: 0.0.0.0
  routing_port: {{ $ports.routing }}
  postgresql_port: {{ $ports.postgresql | default -1 }}
  postgresql_reader_port: {{ get $ports "postgresql-reader" | default 0 }}
admin:
  user: {{ toJson .Values.admin.user }}
  password_file: /etc/aurora-mysql/admin/password
tls:
  enabled: true
  cert: /etc/aurora-mysql/tls/tls.crt
  key: /etc/aurora-mysql/tls/tls.key
  require_secure_transport: {{ .Values.tls.required }}
metrics:
  host: 0.0.0.0
  port: 9104
manager:
  enabled: {{ hasKey $ports "console" }}
  {{- with $ports.console }}
  host: 0.0.0.0
  port: {{ . }}
  tls_cert: /etc/aurora-mysql/tls/tls.crt
  tls_key: /etc/aurora-mysql/tls/tls.key
  iam_authentication: true
  # A further cluster would have no Service, and a further instance no memory.
  provisioning: false
  {{- end }}
machines:
  port: 3310
  peers: ""
  secret_file: /etc/aurora-mysql/peers/secret
  {{- /* A release without these values keeps its ConfigMap, and so its pods. */}}
  {{- with (.Values.region).name }}
  region: {{ toJson . }}
  {{- end }}
  {{- with (.Values.region).primaryPeers }}
  primary_peers: {{ join ", " . | toJson }}
  {{- end }}
  {{- if (.Values.region).headless }}
  headless: true
  {{- end }}
{{- if .Values.encryption.enabled }}
encryption:
  key: local:/etc/aurora-mysql/encryption/key
{{- end }}
{{- if .Values.backup.url }}
chunk_store:
  url: {{ toJson .Values.backup.url }}
  endpoint: {{ toJson .Values.backup.endpoint }}
  region: {{ toJson .Values.backup.region }}
  allow_http: {{ .Values.backup.allowHttp }}
  {{- if .Values.backup.existingSecret }}
  credentials_file: /etc/aurora-mysql/bucket/credentials
  {{- end }}
  {{- if .Values.backup.existingCaSecret }}
  ca: /etc/aurora-mysql/bucket-ca/ca.crt
  {{- end }}
  {{- if .Values.restore.from }}
  restore_from: {{ toJson .Values.restore.from }}
  restore_to: {{ toJson .Values.restore.to }}
  {{- end }}
{{- end }}
{{- end -}}

{{/* Fails if the pods of a secondary region would wait forever. */}}
{{- define "aurora-mysql.checkPrimaryPeers" -}}
{{- if not .Values.region.name -}}
{{- fail "region.primaryPeers needs region.name: a name for this release's region that no other region has." -}}
{{- end -}}
{{- if lt (len .Values.region.primaryPeers) 3 -}}
{{- fail "region.primaryPeers needs at least three addresses, such as those of the other region's pods 0 to 2." -}}
{{- end -}}
{{- range .Values.region.primaryPeers -}}
{{- if lower . | trimSuffix "." | hasSuffix (print "." (include "aurora-mysql.podDomain" $)) -}}
{{- fail (printf "region.primaryPeers has %s, which is an address of this release. The regions must differ in the release's name, the namespace or clusterDomain." .) -}}
{{- end -}}
{{- end -}}
{{- if not .Values.peers.existingSecret -}}
{{- fail "region.primaryPeers needs peers.existingSecret: a copy of the other region's Secret, because a generated one would be refused." -}}
{{- end -}}
{{- if .Values.restore.from -}}
{{- fail "A secondary region gets its data from the primary. Remove restore.from, or region.primaryPeers." -}}
{{- end -}}
{{- end -}}

{{/* All settings as JSON, with an empty list of peers, so that they don't change with the number of readers. */}}
{{- define "aurora-mysql.settings" -}}
{{- if (.Values.region).primaryPeers -}}
{{- include "aurora-mysql.checkPrimaryPeers" . -}}
{{- end -}}
{{- if and .Values.restore.from (has (trimSuffix "/" .Values.backup.url) (list "" (trimSuffix "/" .Values.restore.from))) -}}
{{- fail "restore.from needs backup.url: another, empty path for the new cluster's own backup." -}}
{{- end -}}
{{- if and (hasPrefix "http://" .Values.backup.endpoint) (not .Values.backup.allowHttp) -}}
{{- fail "backup.endpoint has no TLS. Use https://, or set backup.allowHttp=true." -}}
{{- end -}}
{{- $fixed := include "aurora-mysql.fixedSettings" . | fromYaml -}}
{{- $all := include "aurora-mysql.defaultSettings" . | fromYaml | mergeOverwrite (deepCopy $fixed) -}}
{{- $known := .Files.Get "known-settings.yaml" | fromYaml -}}
{{- range $section, $settings := .Values.settings -}}
{{- if not (hasKey $known $section) -}}
{{- fail (printf "settings.%s is not a section. The sections are: %s." $section (keys $known | sortAlpha | join ", ")) -}}
{{- end -}}
{{- $merged := get $all $section | default dict -}}
{{- range $key, $value := $settings -}}
{{- if not (has $key (get $known $section)) -}}
{{- fail (printf "settings.%s.%s is not a setting. That section has: %s." $section $key (get $known $section | join ", ")) -}}
{{- end -}}
{{- $isOfRegion := and (eq $section "machines") (has $key (list "region" "primary_peers" "headless")) -}}
{{- if or $isOfRegion (hasKey (get $fixed $section | default dict) $key) -}}
{{- fail (printf "settings.%s.%s is set by the chart. See values.yaml for the values that affect it." $section $key) -}}
{{- end -}}
{{- $_ := set $merged $key $value -}}
{{- end -}}
{{- $_ := set $all $section $merged -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/* Each set of settings has a ConfigMap of its own, so a change reaches a pod only when the rollout replaces that pod. */}}
{{- define "aurora-mysql.configName" -}}
{{ include "aurora-mysql.name" . }}-config-{{ include "aurora-mysql.settings" . | sha256sum | trunc 10 }}
{{- end -}}

# The values of the chart. docs/operate/kubernetes.md explains how to use them.

# Build the image from conf/docker/Dockerfile, and push it to your registry.
image:
  repository: aurora-mysql
  # Give each build a new tag, because nodes keep the images that they have pulled. The default is the release's number.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of Secrets with the registry's credentials.
  pullSecrets: []

# The number of readers, from 2 to 15. There is one pod more. Pods 0 to 2 store the data, and the others only cache it.
readers: 2

# The MySQL version of a new cluster: "8.0" or "8.4".
engineVersion: "8.4"

# The volume of each pod. Kubernetes refuses to change these values in an existing release.
storage:
  size: 50Gi
  # If this is empty, the default class is used.
  className: ""

# The resources of each pod. The caches get three quarters of the memory limit, less 1 GiB.
resources:
  requests:
    cpu: 250m
  limits:
    memory: 4Gi

# The chart generates each Secret for which you name no `existingSecret`, and keeps it when you uninstall the release.
admin:
  user: admin
  # A Secret with the entry `password`, which a new cluster, or `aurora-mysql password reset`, gives to this account.
  existingSecret: ""

peers:
  # A Secret with the entry `secret`, of at least 32 characters. Whoever knows it can join the cluster and read its data.
  existingSecret: ""

encryption:
  # This is fixed when the cluster is created.
  enabled: true
  # A Secret with the entry `key`: a file from `aurora-mysql key create`.
  existingSecret: ""

tls:
  # Rejects clients that don't use TLS.
  required: true
  # A Secret with the entries `tls.crt` and `tls.key`, for example from cert-manager. The pods reload it when it changes.
  existingSecret: ""
  # Further names and IP addresses for the generated certificate, such as those of a load balancer. With the console,
  # IAM tokens may name them too, and a change restarts the pods.
  extraNames: []
  extraAddresses: []

backup:
  # The place of the continuous backup, such as s3://backups/shop. It must be empty when the cluster is created.
  url: ""
  # The URL of a compatible service, the bucket's region, and permission for an http:// endpoint.
  endpoint: ""
  region: ""
  allowHttp: false
  # A Secret with the entry `credentials`, which has lines such as AWS_ACCESS_KEY_ID=...
  # It is mounted as /etc/aurora-mysql/bucket/credentials, also without `url`.
  existingSecret: ""
  # A Secret with the entry `ca.crt`, the endpoint's private authority. It is mounted as /etc/aurora-mysql/bucket-ca/ca.crt.
  existingCaSecret: ""

# A new cluster starts from this backup. It needs the backup's encryption key, and another path in `backup.url`.
restore:
  from: ""
  # A time, such as "2026-12-31T09:14:00Z", or "now".
  to: now

# Makes the release one region of a global database. See "A second region" in docs/operate/kubernetes.md.
region:
  # This is fixed when the cluster is created. The default is "main".
  name: ""
  # The addresses of pods 0 to 2 of another region, such as db-0.db-peers.shop.svc.east.local. A new cluster becomes a
  # secondary of that region, and needs its secret in `peers.existingSecret`. An existing cluster ignores the list.
  primaryPeers: []
  # While the region is a secondary, its Services lead to no instance.
  headless: false

postgresql:
  # Adds the Services NAME-postgresql and NAME-postgresql-reader.
  enabled: false

console:
  # Turns on the web console, the AWS-compatible API and IAM logins, and adds the Service NAME-console.
  enabled: false

# Each Service takes `type`, `port`, `annotations` and `loadBalancerSourceRanges`.
services:
  writer: {type: ClusterIP, port: 3306}
  reader: {type: ClusterIP, port: 3306}
  routing: {type: ClusterIP, port: 3306}
  postgresql: {type: ClusterIP, port: 5432}
  postgresql-reader: {type: ClusterIP, port: 5432}
  console: {type: ClusterIP, port: 3309}

# The cluster's DNS domain. It is part of the pods' addresses, which can't be changed later, and which other regions must resolve.
clusterDomain: cluster.local

# How pods 0 to 2 are spread: "required" keeps a pod pending until it has a node or zone of its own, and "preferred" doesn't.
spread:
  nodes: required
  # "required" admits only nodes with the label topology.kubernetes.io/zone.
  zones: preferred

prometheus:
  # Creates a PodMonitor for the Prometheus Operator. Every pod serves /metrics on port 9104 in any case.
  podMonitor: false
  # Creates a PrometheusRule from this text: pass --set-file prometheus.rules=conf/alerts.yml.
  # The rules cover all clusters that a Prometheus scrapes, so give them to one release only.
  rules: ""
  # The labels by which your Prometheus selects these two objects.
  labels: {}

# Further settings of conf/cluster.toml, by section. A change restarts the pods one by one. For example:
#
#   settings:
#     backup: {backup_retention_s: 7d}
#     sessions: {max_connections: 2000}
settings: {}

# Makes the pods idle, so that you can run `aurora-mysql machine recover` in one.
maintenance: false

# A stopping pod keeps serving for this long, until the Services no longer send it new connections.
preStopSeconds: 5
terminationGracePeriodSeconds: 120

# These go into the pods unchanged.
podSecurityContext:
  # The PostgreSQL endpoint needs this user, which is in the image's /etc/passwd.
  runAsUser: 3306
  runAsGroup: 3306
  fsGroup: 3306
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
serviceAccountName: ""
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

apiVersion: v2
name: aurora-mysql
description: A MySQL-compatible database cluster modelled on Amazon Aurora, with storage in three zones
type: application
# This is the version of the templates. `image.tag` selects the database's release.
version: 1.0.0
kubeVersion: ">=1.27.0-0"

"""Register this module's service."""

from aurora_mysql.manager.core.context import Service

SERVICE = Service("rds")

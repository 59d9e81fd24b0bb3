"""Clusters of several machines, which are network namespaces of this one."""

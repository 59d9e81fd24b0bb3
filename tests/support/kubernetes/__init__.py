"""A Kubernetes node in namespaces of its own, and the checks of the Helm chart that run on it."""

"""The binary log of the cluster: derived from the redo, stored in the volume, and sent to replicas."""

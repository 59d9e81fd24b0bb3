"""Give a machine of `[machines] peers` a cluster: create one together with the other peers, or join theirs."""

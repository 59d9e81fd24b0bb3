"""Blue/green deployments: a clone that follows its source's binary log, and then takes the source's names."""

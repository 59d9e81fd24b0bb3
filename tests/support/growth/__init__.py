"""A table with random UUID keys and the servers that hold it, for scripts/bench/growth and scripts/bench/endurance."""

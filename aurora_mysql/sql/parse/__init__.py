"""The first stage: turns text into tokens, fingerprints and syntax trees."""

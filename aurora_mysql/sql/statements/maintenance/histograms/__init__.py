"""Column histograms, which exist for clients and tools. The planner probes indexes and never reads them."""

"""The parts of scripts/chaos, which checks transfers between accounts under faults."""

"""Keeps plans ready across failovers and restarts: stores, exchanges and plans the list of repeated shapes."""

"""The types and nodes that binding produces, and that planning and lowering read."""

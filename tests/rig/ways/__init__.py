"""The ways that one statement may take through an instance. All of them must give the same answer."""

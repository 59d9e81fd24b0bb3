"""One rule for each operator, which binds its operands, derives its type and adds its row form."""

"""The registry of functions, and what their declarations consist of. The functions themselves are in `builtins`."""

"""Plans and compiles statements before any client sends them."""

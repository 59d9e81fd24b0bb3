"""The row store: loads tables into the native store, applies commits to them, and searches them."""

"""The caches of plans and texts, their memory budget and their invalidation."""

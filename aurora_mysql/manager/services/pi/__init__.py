"""Performance Insights: the `pi` API, and the console's access to the history of load."""

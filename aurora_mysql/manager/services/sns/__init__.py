"""SNS: topics, and the delivery of their messages to HTTP and HTTPS subscribers."""

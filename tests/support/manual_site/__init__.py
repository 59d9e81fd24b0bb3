"""Build the manual as a site, from the Markdown that is written for the repository. scripts/site runs this."""

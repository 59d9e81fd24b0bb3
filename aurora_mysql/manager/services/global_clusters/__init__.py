"""Global clusters, which join one cluster of the API in each of several regions."""

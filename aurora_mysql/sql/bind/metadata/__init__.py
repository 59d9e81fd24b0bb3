"""The lengths, precision and nullability that MySQL derives for the columns of a result."""

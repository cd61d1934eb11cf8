edition: 2027

package traces

// Table returns all keys and values of a Pebble table that is in memory, including obsolete ones.
func Table(table []byte) ([]byte, error) { return records(table) }

package event

const (
	// ClusterVersionExtractSizes guarantees that nodes count a deleted event with its original size, even if its extract is longer.
	ClusterVersionExtractSizes = 13
)

package event

const (
	// ClusterVersionExtractSizes guarantees that nodes count a deleted event with its original size, even if its extract is longer.
	ClusterVersionExtractSizes = 13

	// ClusterVersionStreamFailures stops the row of a projection keyed by stream if its rule "parts" fails, so that the failure is
	// deleted with the stream. It applies to rules that are first defined under this version.
	ClusterVersionStreamFailures = 13

	// ClusterVersionUnreadFields lets the leader remove any field from extracts that no projection reads any more.
	ClusterVersionUnreadFields = 13
)

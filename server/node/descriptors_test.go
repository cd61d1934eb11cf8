package node

import "testing"

// The reserve neither lowers the limit of connections nor needs more descriptors than the node has.
func TestDescriptors_ReserveKeepsLimit(t *testing.T) {
	type limits struct{ connections, reserve, segments int }
	for files, want := range map[int]limits{
		0:      {},
		1024:   {512, 64, 192},
		4096:   {3072, 128, 128},
		17_408: {16_384, 128, 128},
		18_000: {16_384, 592, 0},
		19_456: {16_384, 2048, 0},
		65_536: {16_384, 2048, 1024},
	} {
		all, _ := connections(files)
		reserve, _ := reservedConnections(files)
		if got := (limits{all, reserve, segments(files)}); got != want {
			t.Errorf("with %d descriptors: got %+v, want %+v", files, got, want)
		}
	}
}

package fsm

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"testing"

	"github.com/transparency-dev/merkle/rfc6962"

	eventlog "cairn/log"
)

func TestHashChildren_MatchesRFC6962(t *testing.T) {
	left, right := sha256.Sum256([]byte("left")), sha256.Sum256([]byte("right"))
	if got, want := hashChildren(left[:], right[:]), rfc6962.DefaultHasher.HashChildren(left[:], right[:]); !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

// BenchmarkTree measures the Merkle tree's cost in Apply for a 256-byte event: the payload digest, the leaf hash, and its
// share of computed and stored interior nodes.
func BenchmarkTree(b *testing.B) {
	t := newTree()
	payload, header := make([]byte, 16+256), make([]byte, 180)
	events, kept := 0, 0
	for b.Loop() {
		events++
		binary.LittleEndian.PutUint64(payload, uint64(events))
		digest := sha256.Sum256(payload)
		copy(header, digest[:])
		if err := t.add(eventlog.Leaf(header), func(key, root []byte) { kept += len(key) + len(root) }); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(kept)/float64(events), "kept-B/op")
}

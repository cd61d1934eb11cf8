package snapshot

import (
	"context"
	"io"
	"strings"
	"testing"
)

// packedSource is a node whose segments are all sealed and compressed.
type packedSource struct{}

func (packedSource) Segment(context.Context, string, int64, int64) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader("plain")), nil
}

func (packedSource) StoredSegment(context.Context, string, int64) (io.ReadCloser, bool, error) {
	return io.NopCloser(strings.NewReader("packed")), true, nil
}

// A segment may be sealed and compressed after it was listed as active. The first attempt must still fetch only the listed
// prefix.
func TestOpenSegment(t *testing.T) {
	for hash, want := range map[string]string{"": "plain", "ab": "packed"} {
		body, err := OpenSegment(t.Context(), packedSource{}, Segment{Name: "a", Size: 5, Hash: hash}, 0, 0, func(int) {})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(body); err != nil || string(got) != want {
			t.Errorf("with hash %q: %q, %v, want %q", hash, got, err, want)
		}
	}
}

package archive

import (
	"bytes"
	"context"
	"math/rand/v2"
	"testing"
)

// countingStore is a store with one file. It counts requests and bytes read.
type countingStore struct {
	Store
	data        []byte
	gets, bytes int
}

func (c *countingStore) Get(_ context.Context, _ string, offset, size int64) ([]byte, error) {
	b := c.data[offset:min(offset+size, int64(len(c.data)))]
	c.gets, c.bytes = c.gets+1, c.bytes+len(b)
	return b, nil
}

func (c *countingStore) String(name string) string { return name }

// The blocks of a compressed segment are read concurrently, and therefore slightly out of order. This must cause few requests and
// little repeated reading.
func TestReader_NearlyInOrder(t *testing.T) {
	const blocks, size = 400, 100_000
	random := rand.New(rand.NewPCG(1, 1))
	c := &countingStore{data: make([]byte, blocks*size)}
	for i := range c.data {
		c.data[i] = byte(random.Uint32())
	}
	r := newReader(t.Context(), c, File{Name: "x", Size: int64(len(c.data))})
	read := func(at int64) {
		t.Helper()
		b := make([]byte, size)
		if n, err := r.ReadAt(b, at); n < size || !bytes.Equal(b, c.data[at:at+size]) {
			t.Fatalf("at %d: %d bytes, or others than there are: %v", at, n, err)
		}
	}
	read((blocks - 1) * size) // the table and the footer
	for first := 0; first < blocks; first += 8 {
		for _, i := range random.Perm(8) {
			read(int64(first+i) * size)
		}
	}
	if c.gets > 25 || c.bytes > len(c.data)*5/4 {
		t.Errorf("%d requests, and %d bytes of %d", c.gets, c.bytes, len(c.data))
	}
}

package integrity

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestReadDirectly_UnalignedRanges(t *testing.T) {
	path, content := filepath.Join(t.TempDir(), "file"), make([]byte, 3*directAlignment+17)
	rand.Read(content)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := uncachedFS{vfs.Default, readDirectly}.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	edges := []int{0, 1, directAlignment - 1, directAlignment, directAlignment + 1, len(content) - 1, len(content)}
	for _, off := range edges {
		for _, size := range edges {
			got, want := make([]byte, size), content[off:min(off+size, len(content))]
			if n, err := f.ReadAt(got, int64(off)); !bytes.Equal(got[:n], want) || (err == nil) != (n == size) {
				t.Errorf("%d bytes at %d: got %d, %v", size, off, n, err)
			}
		}
	}
}

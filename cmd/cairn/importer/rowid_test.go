package importer

import (
	"os"
	"path/filepath"
	"testing"
)

// For large inputs, the counts of identical rows spill to temporary files.
func TestRowIDs(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	var few, many rowIDs
	many.most = 3
	seen := map[string]bool{}
	for i := range 1000 {
		digest := [32]byte{byte(i % 7), byte(i % 11)}
		want, err := few.id(digest)
		if err != nil {
			t.Fatal(err)
		}
		got, err := many.id(digest)
		if err != nil || got != want || seen[got] {
			t.Fatalf("row %d: got %s, want %s, %v", i, got, want, err)
		}
		seen[got] = true
	}
	if many.older == nil || few.older != nil {
		t.Error("want files for one of them")
	}
	if err := many.close(); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(filepath.Join(os.Getenv("TMPDIR"), "*")); left != nil {
		t.Errorf("files are left: %s", left)
	}
}

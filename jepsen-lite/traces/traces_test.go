package traces

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

// The search finds text in plain files and in compressed sstables, even if the store no longer returns it.
func TestFiles(t *testing.T) {
	dir := t.TempDir()
	db, err := pebble.Open(filepath.Join(dir, "state"), &pebble.Options{DisableAutomaticCompactions: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, set := range [][2]string{{"k1", "Ann Exam, and Sample of Town, Ann Exam"}, {"k2", "Ann Example"}} {
		if err := db.Set([]byte(set[0]), []byte(set[1]), pebble.Sync); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := db.Delete([]byte("k2"), pebble.Sync); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "plain"), []byte("of Ann Example, too"), 0o600); err != nil {
		t.Fatal(err)
	}
	found := map[string]int{}
	err = Files(dir, func(path string, b []byte) {
		if bytes.Contains(b, []byte("Ann Example")) {
			found[filepath.Ext(path)]++
		}
	})
	if err != nil || found[""] != 1 || found[".sst"] != 1 {
		t.Errorf("found %v, %v", found, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "torn.sst"), []byte("Ann"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Files(dir, func(string, []byte) {}); err == nil {
		t.Error("a table that can't be read was passed over")
	}
}

package archiver_test

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/feature/archive"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

func adopt(t *testing.T, w *nodetest.Node) {
	t.Helper()
	if _, err := archive.AdoptPlace(t.Context(), w.Parts().Archiver.Place()); err != nil {
		t.Fatal(err)
	}
}

func awaitRejection(t *testing.T, w *nodetest.Node) {
	t.Helper()
	eventually.True(t, "the node to check the archive", func() bool {
		s := w.Parts().Archiver.Tell()
		if s.Reached {
			t.Fatal("the copy uses the archive")
		}
		return strings.Contains(s.Failure, "adopt-archive")
	})
}

func readTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		files[path] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// A node that runs from a copied data directory does not modify the archive until an operator runs adopt-archive. A node
// whose directory was only moved continues without that command.
func TestClaim_CopyDoesNotWrite(t *testing.T) {
	sample.Long(t)
	for name, tt := range map[string]struct{ originalRan, originalStays bool }{
		"the original has run since": {originalRan: true}, "the original is on this machine": {originalStays: true}, "moved": {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, copied := t.TempDir(), filepath.Join(t.TempDir(), "data")
			original := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
			original.Name("Secretia", "customer:9", 1)
			stop := func() {
				original.AwaitArchive()
				original.AwaitArchive() // the previous step has ended, and stored the claim
				original.Stop()
			}
			stop()
			if err := os.CopyFS(copied, os.DirFS(original.Options.Dir)); err != nil {
				t.Fatal(err)
			}
			if tt.originalRan {
				original.Start()
				stop()
			}
			if !tt.originalStays {
				if err := os.RemoveAll(original.Options.Dir); err != nil {
					t.Fatal(err)
				}
			}
			before := readTree(t, dir)
			w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o); o.Dir = copied })
			e := w.Erase("customer:9")
			if tt.originalRan || tt.originalStays {
				eventually.True(t, "the status to name the next step", func() bool {
					s := w.Parts().Archiver.Tell()
					return strings.Contains(s.Failure, "adopt-archive") && strings.Contains(s.Notice, "adopt-archive")
				})
				if w.Stop(); !maps.Equal(before, readTree(t, dir)) {
					t.Error("the copy has modified the archive")
				}
				w.Start()
				adopt(t, w)
			}
			w.AwaitGone(e.ID, 1)
			w.Stop()
			nodetest.ExpectNowhere(t, dir, "Secretia")
		})
	}
}

// A clone of a running node waits for its original, also after a restart. So does a new node that joins the clone.
func TestClaim_CloneRestartsAndGrows(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := nodetest.Start(t, "n1", nodetest.Archiving(dir))
	w.Append(1)
	w.AwaitArchive()
	w.AwaitArchive() // the previous step has ended, and stored the claim
	claim := filepath.Join(w.Parts().Archiver.Place(), "claim-"+w.Parts().Dir.Server())
	w.Stop()
	err := errors.Join(
		os.WriteFile(claim, []byte(`{"serial":7,"host":"another host","path":"`+filepath.ToSlash(w.Options.Dir)+`"}`), 0o600),
		os.WriteFile(filepath.Join(w.Options.Dir, "archive.json"), []byte(`{"running":true,"claim":7}`), 0o600),
	)
	if err != nil {
		t.Fatal(err)
	}
	before := readTree(t, dir)
	w.Options.ArchiveEvery = time.Hour // the wait never ends during the test
	for range 2 {
		w.Stop()
		w.Start()
		awaitRejection(t, w)
	}
	joined := nodetest.Start(t, "n2", func(o *node.Options) { o.Archive, o.ArchiveEvery = dir, time.Hour }, w.Gossip)
	awaitRejection(t, joined)
	if !maps.Equal(before, readTree(t, dir)) {
		t.Error("the clone has modified the archive")
	}
	adopt(t, w)
	eventually.True(t, "both nodes to use the archive", func() bool {
		return w.Parts().Archiver.Tell().Reached && joined.Parts().Archiver.Tell().Reached
	})
}

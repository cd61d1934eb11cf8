package node_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/cluster/storage"
	"cairn/feature/offline"
	"cairn/server/node"
	"cairn/server/node/nodetest"
	"cairn/snapshot/datadir"
)

// 'cairn check' and 'cairn recover' must find the same damage in Raft's files as a start does.
func TestOffline_DamagedRaftFiles(t *testing.T) {
	t.Parallel()
	source := newVictim(t, 1, nodetest.OnFiles)
	source.Propose("tick", "T", 0) // the previous write may have sealed its file
	source.Stop()
	const list, votes, transactionID = "raft/wal/wal-meta.db", "raft/stable.db", 64
	first, second := transactionID, os.Getpagesize()+transactionID
	var counters []int // offsets of NextSegmentID; bbolt also keeps its previous value
	for b, key := usedBytes(t, filepath.Join(source.Options.Dir, list)), []byte(`"NextSegmentID":`); bytes.Contains(b, key); {
		b = b[:bytes.LastIndex(b, key)]
		counters = append(counters, len(b)+len(key))
	}
	for _, c := range []struct {
		name, file string
		offsets    []int
		mask       byte
		finding    string
		recovers   bool
	}{
		{"a bit in each meta page of the list", list, []int{first, second}, 1, "corrects the bit", true},
		{"the first meta page of the votes", votes, []int{first}, 0xff, "vote may be lost", true},
		{"the second meta page of the votes", votes, []int{second}, 0xff, "vote may be lost", true},
		{"a digit in the list", list, counters, 1, "does not match the files", false},
		{"a bit in the last write", slices.Max(source.kinds()["raft/wal/N.wal"]), []int{-40}, 1, "a bit has flipped in the write", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			noError(t, os.CopyFS(dir, os.DirFS(source.Options.Dir)))
			for _, offset := range c.offsets {
				invert(t, filepath.Join(dir, c.file), offset, c.mask)
			}
			damaged := usedBytes(t, filepath.Join(dir, c.file))
			report, err := offline.Check(t.Context(), offline.CheckOptions{FS: vfs.Default, Dir: dir, VerifyEntry: storage.VerifyEntry})
			noError(t, err)
			if found := report.Findings; len(found) != 1 || !strings.Contains(found[0].What+found[0].Do, c.finding) {
				t.Errorf("the check found %+v, want %q", found, c.finding)
			}
			if steps := report.Remedies(); len(steps) != 1 {
				t.Errorf("the check advises %q, want one step", steps)
			}
			if !bytes.Equal(damaged, usedBytes(t, filepath.Join(dir, c.file))) {
				t.Error("the check changed the file")
			}
			if c.file == votes { // a recovery reads the term before the operator confirms it, so that read must not repair the file
				_, err := datadir.Term(filepath.Join(dir, votes))
				if noError(t, err); !bytes.Equal(damaged, usedBytes(t, filepath.Join(dir, votes))) {
					t.Error("reading the term changed the file")
				}
			}
			_, err = offline.BeginRecovery(t.Context(), offline.RecoverOptions{FS: vfs.Default, Dir: dir, Now: time.Now, VerifyEntry: storage.VerifyEntry})
			if !c.recovers {
				if err == nil || !strings.Contains(err.Error(), c.finding) {
					t.Errorf("the recovery returned %v, want %q", err, c.finding)
				}
				return
			}
			if !errors.As(err, new(*offline.AloneError)) {
				t.Fatalf("the recovery returned %v, want the advice to start the node", err)
			}
			nodetest.WantWhole(t, dir)
			v := &victim{Node: nodetest.Start(t, "victim", func(o *node.Options) { nodetest.OnFiles(o); o.Dir = dir })}
			if got := v.read(); got != source.answer {
				t.Errorf("the recovered node serves\n%s\nnot\n%s", got, source.answer)
			}
		})
	}
}

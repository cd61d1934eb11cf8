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
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// 'cairn check' and 'cairn recover' must find the same damage in Raft's files as a start does. A single node keeps all its
// events, and also its log ID if it has lost only its vote.
func TestOffline_DamagedRaftFiles(t *testing.T) {
	sample.Long(t)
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
		offsets    []int // nil empties the file
		mask       byte
		finding    string
		keepsLog   bool
	}{
		{"a bit in each meta page of the list", list, []int{first, second}, 1, "corrects the bit", true},
		{"the first meta page of the votes", votes, []int{first}, 0xff, "vote may be lost", true},
		{"the second meta page of the votes", votes, []int{second}, 0xff, "vote may be lost", true},
		{"empty votes", votes, nil, 0, "cairn recover", true},
		{"an empty list", list, nil, 0, "cairn recover", false},
		{"an empty log", slices.Max(source.kinds()["raft/wal/N.wal"]), nil, 0, "cairn recover", false},
		{"a digit in the list", list, counters, 1, "does not match the files", false},
		{"a bit in the last write", slices.Max(source.kinds()["raft/wal/N.wal"]), []int{-40}, 1, "a bit has flipped in the write", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			noError(t, os.CopyFS(dir, os.DirFS(source.Options.Dir)))
			for _, offset := range c.offsets {
				invert(t, filepath.Join(dir, c.file), offset, c.mask)
			}
			if c.offsets == nil {
				noError(t, os.Truncate(filepath.Join(dir, c.file), 0))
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
			salvaged, err := offline.Salvage(t.Context(), vfs.Default, dir, nil)
			noError(t, err)
			noError(t, salvaged.Close())
			if !bytes.Equal(damaged, usedBytes(t, filepath.Join(dir, c.file))) {
				t.Error("reading has changed the file")
			}
			r, err := offline.BeginRecovery(t.Context(), offline.RecoverOptions{FS: vfs.Default, Dir: dir, Now: time.Now})
			if errors.As(err, new(*offline.AloneError)) != c.keepsLog {
				t.Fatalf("the recovery returned %v, want the advice to start the node: %t", err, c.keepsLog)
			}
			if !c.keepsLog {
				noError(t, err)
				_, err = r.Finish(t.Context())
				noError(t, errors.Join(err, r.Close()))
			}
			nodetest.WantWhole(t, dir)
			v := &victim{Node: nodetest.Start(t, "victim", func(o *node.Options) { nodetest.OnFiles(o); o.Dir = dir })}
			v.Await(v.Node)
			if got := v.read(); got != source.answer {
				t.Errorf("the recovered node serves\n%s\nnot\n%s", got, source.answer)
			}
		})
	}
}

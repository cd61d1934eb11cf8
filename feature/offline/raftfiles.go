package offline

import (
	"errors"
	"math"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"

	"cairn/cluster/storage"
	"cairn/internal/boltmeta"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// RaftFiles provides access to a stopped node's Raft log and current term.
type RaftFiles interface {
	// Read returns what is intact, and changes nothing. Damage is no error.
	Read() (RaftRemains, error)
	// SetTerm durably stores the term. It replaces a damaged stable store, whose vote is then lost.
	SetTerm(term uint64) error
	// Reset durably replaces the files with an empty log and the term.
	Reset(term uint64) error
}

// RaftRemains is what can be read of Raft's files.
type RaftRemains struct {
	Entries      []*raft.Log     // ascending, possibly with gaps
	Term         uint64          // a lower bound of the current term
	Acknowledged storage.EntryID // the node has stored at least this entry
	EndUnknown   bool            // damage may hide that the node had later entries
	LogDamaged   bool            // Raft cannot read Entries
	VoteDamaged  bool            // the stable store is corrupt or outdated
}

// raftFiles implements RaftFiles for a data directory.
type raftFiles struct {
	fs  vfs.FS
	dir *datadir.Dir
}

func (f raftFiles) Read() (r RaftRemains, err error) {
	var torn bool
	if r.Entries, torn, err = storage.SalvageEntries(f.fs, f.dir.WAL()); err != nil {
		return r, err
	}
	if vfs.Root(f.fs) == vfs.Default { // bolt and raft-wal work only on the operating system's files
		r.LogDamaged = withoutPanic(func() error { return f.checkLog(r.Entries) }) != nil
		r.Term, err = f.term()
		r.VoteDamaged = err != nil
	}
	mark, err := storage.ReadMark(f.fs, f.dir.Path("raft", storage.AcknowledgedFile))
	r.Term, r.Acknowledged = max(r.Term, mark.Term), mark.Last
	neverMarked := errors.Is(err, os.ErrNotExist) && !r.VoteDamaged // term fails if the node should have a watermark
	markLost := err != nil && !neverMarked
	r.EndUnknown = markLost || torn && r.LogDamaged
	return r, nil
}

// checkLog fails unless raft-wal can read the whole log, including the last of the salvaged entries.
func (f raftFiles) checkLog(salvaged []*raft.Log) error {
	if err := checkBolt(filepath.Join(f.dir.WAL(), metadb.FileName)); err != nil {
		return err
	}
	log, err := openEntries(f.dir.WAL())
	if err != nil {
		return err
	}
	defer log.Close()
	first, err := log.FirstIndex()
	if err != nil || len(salvaged) == 0 {
		return err
	}
	var l raft.Log
	for i := first; i <= salvaged[len(salvaged)-1].Index; i++ {
		if err := errors.Join(log.GetLog(i, &l), storage.VerifyEntry(&l)); err != nil {
			return err
		}
	}
	return nil
}

// term returns the current term. It fails if the term or the vote may be lost.
func (f raftFiles) term() (term uint64, err error) {
	damage, err := boltmeta.Check(f.dir.StableDB())
	if err := errors.Join(err, checkBolt(f.dir.StableDB())); err != nil {
		return 0, err
	}
	if damage == boltmeta.Invalid {
		return 0, errors.New("a meta page is corrupt")
	}
	err = withoutPanic(func() error {
		now, err := readProgress(f.fs, f.dir, storage.EntryID{Term: math.MaxUint64}, false)
		term = now.Term
		return err
	})
	return term, err
}

func (f raftFiles) SetTerm(term uint64) error {
	path := f.dir.StableDB()
	if _, err := f.term(); err == nil {
		return datadir.SetTerm(path, term)
	}
	if err := errors.Join(f.fs.RemoveAll(path+".tmp"), datadir.SetTerm(path+".tmp", term)); err != nil {
		return err
	}
	return errors.Join(f.fs.Rename(path+".tmp", path), snapshot.SyncDir(f.fs, f.dir.Path("raft")))
}

func (f raftFiles) Reset(term uint64) error { return f.dir.ResetRaft(term) }

// correct repairs flipped bits in bbolt's meta pages, as a start does.
func (f raftFiles) correct() {
	for _, file := range []string{f.dir.StableDB(), filepath.Join(f.dir.WAL(), metadb.FileName)} {
		_, _ = boltmeta.Correct(file) // Read reports a file that remains damaged
	}
}

package removal_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/index"
	"cairn/internal/testutil/crashfs"
)

// tableCounter counts the bytes that flushes and compactions write.
type tableCounter struct {
	vfs.FS
	bytes *atomic.Int64
}

type countedTable struct {
	vfs.File
	bytes *atomic.Int64
}

func (c tableCounter) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := c.FS.Create(name, category)
	if err != nil || !index.IsTable(name) {
		return f, err
	}
	return countedTable{f, c.bytes}, nil
}

func (f countedTable) Write(p []byte) (int, error) {
	f.bytes.Add(int64(len(p)))
	return f.File.Write(p)
}

// purgeCase is the removal of one event, which two projections have applied.
type purgeCase struct {
	members         string // further members of the projections' definition
	deletes, erases bool
	history         int // number of later events that keep the value in the row
}

// A removal leaves no byte of the event's data in the state, and does not rewrite the rows of other projections. Both also hold
// if a crash before the purge makes the node forget which records have changed.
func TestPurgeRows_CostsWhatIsRemoved(t *testing.T) {
	const (
		indexes = `,"indexes":{"last":["last"]}`
		guards  = `,"guards":{"Deposited":[{"rule":"state.last != 'closed'","message":"closed"}]}`
		byValue = `,"key":"event.data.amount"`

		smallStore = 100 << 10
	)
	for name, c := range map[string]purgeCase{
		"deletion":                   {deletes: true},
		"deletion with an index":     {deletes: true, members: indexes},
		"deletion with guards":       {deletes: true, members: guards},
		"deletion with history":      {deletes: true, history: fold.KeepEvents},
		"erasure with an index":      {erases: true, members: indexes},
		"erasure with guards":        {erases: true, members: guards + indexes},
		"erasure of a row's key":     {erases: true, members: byValue},
		"erasure of a deleted event": {erases: true, deletes: true},
	} {
		for _, crashes := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, crash=%t", name, crashes), func(t *testing.T) {
				for _, unrelated := range []int{smallStore, 10 * smallStore} {
					written := c.run(t, unrelated, crashes)
					t.Logf("wrote %d bytes of tables beside %d bytes of unrelated rows", written, unrelated)
					if written >= smallStore {
						t.Errorf("wrote %d bytes, want less than the %d unrelated bytes of the smaller store", written, smallStore)
					}
				}
			})
		}
	}
}

// run returns the bytes of tables that were written from the removal to the end of its purge.
func (c purgeCase) run(t *testing.T, unrelatedBytes int, crashes bool) int64 {
	const secret = "Zq8#Wv3!Kx"
	var written atomic.Int64
	disk := crashfs.New()
	w := &twins{t: t, l: NewLedger(t), m: OpenMachine(t, tableCounter{disk, &written}, nil), rebuilds: map[uint64]*raft.Log{}}
	defer func() { _ = w.m.Close() }()
	Outcomes(t, w.m, w.l.Logs)

	// The keys of the unrelated rows lie between those of the affected ones. The guard keeps the unrelated projection from storing
	// its progress, which would eventually cause an ordinary compaction.
	const rules = `"init":{"last":"","n":0},"when":{"Deposited":"{'last': event.data.amount}","Counted":"{'n': state.n + 1}"}`
	Define(t, w.l, w.m, "before", `{"match":{"category":"a"},`+rules+c.members+`}`)
	Define(t, w.l, w.m, "unrelated", `{"match":{"category":"b"},`+rules+`,"guards":{"Counted":[{"rule":"state.n < 9","message":"full"}]}}`)
	Define(t, w.l, w.m, "after", `{"match":{"category":"a"},`+rules+c.members+`}`)
	w.appendIncompressible("b", unrelatedBytes)
	position := Decided(t, w.m, w.l.Add(Appended(Amount("a-1", "Deposited", `"`+secret+`"`)))).First
	for range c.history {
		w.apply(Appended(One("a-1", "Counted")))
	}
	w.save()
	w.apply(Appended(Amount("a-1", "Deposited", `"later"`)), Appended(Amount("a-2", "Deposited", `"a-2"`)))
	if !w.stateHas(secret) {
		t.Fatal("no file contains the value before the removal")
	}

	written.Store(0)
	if c.deletes {
		Deleted(t, w.l, w.m, removal.DeleteTarget{Stream: "a-1"})
	}
	if c.erases {
		w.apply(Erasing(t, w.m, position))
		w.redefine()
		w.activate()
		Outcomes(t, w.m, PermitErasureWipes(t, w.l, w.m, NextErasureToPermit(w.m)))
	} else {
		PermitDeletionWipes(t, w.l, w.m, func() {})
	}
	w.save()
	if crashes {
		survived := disk.CrashClone(vfs.CrashCloneCfg{})
		_ = w.m.Close()
		w.m = OpenMachine(t, tableCounter{survived, &written}, nil)
	}
	w.apply(Appended(One("c-1", "Other"))) // the next snapshot needs a new entry
	w.awaitFolded()
	through, _ := w.m.Storage().WipeTarget()
	if done, err := w.m.Storage().DropDeletedRowHistory(t.Context(), through, fsm.AllRows); !done || err != nil {
		t.Fatalf("drop the history of deleted rows: done = %t, error %v", done, err)
	}
	w.purge(t)
	if w.stateHas(secret) {
		t.Error("a file still contains the value")
	}
	ExpectState(t, w.m, "after", "a-2", rows.Moment{}, `{"last":"a-2","n":0}`)
	return written.Load()
}

// appendIncompressible appends deposits of random text to new streams of a category.
func (w *twins) appendIncompressible(category string, totalBytes int) {
	const eventBytes = 10 << 10
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range totalBytes / eventBytes {
		var text strings.Builder
		for text.Len() < eventBytes {
			text.WriteByte('a' + byte(rng.IntN(26)))
		}
		w.apply(Appended(Amount(fmt.Sprintf("%s-%d", category, i), "Deposited", `"`+text.String()+`"`)))
	}
}

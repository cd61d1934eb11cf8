package storage

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"cairn/cluster/clustertest"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
	"cairn/internal/watermark"
	"cairn/jepsen-lite/damage"
)

// startIn opens and checks the files in dir, with a state machine that has applied nothing.
func startIn(dir string) (*Stores, error) {
	s, err := startWithoutCopy(dir)
	if err == nil {
		s.options.Copied = func() bool { return true }
		s.copyMark()
	}
	return s, err
}

// startWithoutCopy is like startIn at a cluster version that release 0.7 supports.
func startWithoutCopy(dir string) (*Stores, error) {
	o := Options{
		Copied:   func() bool { return false },
		StableDB: filepath.Join(dir, "stable.db"), WAL: filepath.Join(dir, "wal"), StallTimeout: time.Minute,
		Fatal: &endings{}, Stored: uncounted, Logger: slog.New(slog.DiscardHandler), Summed: func() bool { return true },
	}
	if err := os.MkdirAll(o.WAL, 0o700); err != nil {
		return nil, err
	}
	s, err := Open(o)
	if err != nil {
		return nil, err
	}
	if _, err = s.Prepare(&diskMachine{}, indexedSnapshots{SnapshotStore: raft.NewInmemSnapshotStore()}); err != nil {
		_ = s.Close()
	}
	return s, err
}

func castVote(t *testing.T, s *Stable, term uint64) {
	t.Helper()
	succeed(t, s.SetUint64(keyTerm, term), s.SetUint64(keyVoteTerm, term), s.Set(keyVoteGiven, fmt.Append(nil, "node-", term)))
}

// After any damage to one file, the stores have every entry, the term and the vote, or the node must rejoin.
func TestAcknowledged_Damage(t *testing.T) {
	sampled := sample.OneIn(t, 8)
	for seed := range uint64(240) {
		if !sampled() {
			continue
		}
		pattern := []string{"wal/*.wal", "wal/wal-meta.db", "stable.db", AcknowledgedFile}[seed%4]
		how, rng := damage.Kinds()[seed/4%6], rand.New(rand.NewPCG(sample.Seed(t), seed))
		t.Run(fmt.Sprint(seed, " ", how, " ", pattern), func(t *testing.T) {
			dir := t.TempDir()
			s, err := startIn(dir)
			succeed(t, err)
			castVote(t, s.stable, 1)
			succeed(t, s.Log.StoreLog(sealedEntry(1, 700)))
			paths, _ := filepath.Glob(filepath.Join(dir, pattern))
			earlier, err := os.ReadFile(paths[0])
			succeed(t, err, s.Log.StoreLog(sealedEntry(2, 700)), s.Log.StoreLog(sealedEntry(3, 700)))
			castVote(t, s.stable, 2)
			succeed(t, s.Close(), how.File(paths[0], earlier, rng))

			if s, err = startIn(dir); asksToRejoin(err) {
				return
			}
			succeed(t, err)
			last, _ := s.Log.LastIndex()
			term, _ := s.stable.term()
			voteTerm, candidate, _ := s.stable.vote()
			if last != 3 || term != 2 || voteTerm != 2 || string(candidate) != "node-2" {
				t.Errorf("the node starts with entry %d, term %d and a vote for %q in term %d", last, term, candidate, voteTerm)
			}
			castVote(t, s.stable, 3)
			succeed(t, s.Log.StoreLog(sealedEntry(4, 1)), s.Log.DeleteRange(1, 1), s.Close())
		})
	}
}

// Raft entries that a leader truncates do not count as lost. Losing the entries before them is still detected, also at a
// second start.
func TestAcknowledged_Truncation(t *testing.T) {
	for _, lost := range []bool{false, true} {
		dir := t.TempDir()
		s, err := startIn(dir)
		succeed(t, err)
		castVote(t, s.stable, 1)
		succeed(t, s.Log.StoreLogs([]*raft.Log{sealedEntry(1, 5), sealedEntry(2, 5), sealedEntry(3, 5)}), s.Log.DeleteRange(3, 3))
		if lost {
			succeed(t, s.Log.under.DeleteRange(2, 2))
		}
		succeed(t, s.Close())
		for range 2 {
			if s, err = startIn(dir); asksToRejoin(err) != lost {
				t.Fatalf("an entry was lost: %t, but the start returned %v", lost, err)
			}
			if !lost {
				succeed(t, err, s.Close())
			}
		}
	}
}

// Raft's files may lack the watermark (the record of what the node has acknowledged) only if an earlier release wrote
// them. Such a release may also leave the watermark outdated.
func TestAcknowledged_EarlierRelease(t *testing.T) {
	dir := t.TempDir()
	s, err := startIn(dir)
	succeed(t, err)
	castVote(t, s.stable, 1)
	succeed(t, s.Log.StoreLogs([]*raft.Log{sealedEntry(1, 5), sealedEntry(2, 5), sealedEntry(3, 5)}))
	replacement := &raft.Log{Index: 2, Term: 2}
	SealEntry(replacement)
	succeed(t, s.stable.Under.SetUint64(keyTerm, 2), s.Log.under.DeleteRange(2, 3), s.Log.under.StoreLog(replacement), s.Close())
	for _, vote := range []bool{false, true} {
		s, err = startIn(dir)
		if succeed(t, err); vote {
			castVote(t, s.stable, 3)
		}
		succeed(t, s.Close(), os.Remove(filepath.Join(dir, AcknowledgedFile)), os.Remove(filepath.Join(dir, AcknowledgedFile+".copy")))
	}
	if _, err = startIn(dir); !asksToRejoin(err) {
		t.Errorf("without its watermark the node starts with %v", err)
	}
}

func TestOpen_CorruptFreelist(t *testing.T) {
	dir := t.TempDir()
	s, err := startIn(dir)
	succeed(t, err)
	castVote(t, s.stable, 1)
	succeed(t, s.Close())
	b, err := os.ReadFile(s.options.StableDB)
	const flags, count, firstID, freelist = 8, 10, 16, 0x10
	for page := b; len(page) > 0; page = page[os.Getpagesize():] {
		if page[flags] == freelist && page[count] > 0 {
			page[firstID] ^= 0x20
		}
	}
	succeed(t, err, os.WriteFile(s.options.StableDB, b, 0o600))
	if _, err := startIn(dir); !asksToRejoin(err) || !strings.Contains(err.Error(), "unreachable unfreed") {
		t.Errorf("got %v, want the page that the list has lost", err)
	}
}

func TestStableStore_Checksums(t *testing.T) {
	mem := clustertest.NewStable()
	running := &Stable{Under: mem, Fatal: &endings{}, summed: func() bool { return true }}
	castVote(t, running, 7)
	for key, golden := range map[string]string{"CurrentTerm": "00000000000000070061d6e258", "Vote": "07000000000000006e6f64652d37004e30755d"} {
		intact, _ := mem.Get([]byte(key))
		if got := hex.EncodeToString(intact); got != golden {
			t.Errorf("%s is stored as %s", key, got)
		}
		for bit := range 8 * len(intact) {
			b := bytes.Clone(intact)
			b[bit/8] ^= 1 << (bit % 8)
			succeed(t, mem.Set([]byte(key), b))
			if _, _, err := (&Stable{Under: mem}).load([]byte(key)); !asksToRejoin(err) {
				t.Errorf("bit %d of %s: %v", bit, key, err)
			}
		}
	}
	if term, _, err := running.vote(); term != 7 || err != nil {
		t.Errorf("the running node has a vote of term %d, %v", term, err)
	}
}

// Before cluster version 9 the values have the format of 0.6. The stored term never falls below that of an entry.
func TestStableStore_WithoutChecksums(t *testing.T) {
	db, err := raftboltdb.NewBoltStore(filepath.Join(t.TempDir(), "stable.db"))
	succeed(t, err)
	defer db.Close()
	s := &Stable{Under: db, Fatal: &endings{}, summed: func() bool { return false }}
	succeed(t, s.reach(8))
	castVote(t, s, 7)
	term, _ := db.Get(keyTerm)
	vote, _ := db.Get(keyVote)
	if got := fmt.Sprintf("%x %x", term, vote); got != "0000000000000008 07000000000000006e6f64652d37" {
		t.Errorf("stored %s", got)
	}
}

func BenchmarkAcknowledged(b *testing.B) {
	for _, marked := range []bool{false, true} {
		b.Run(fmt.Sprint("watermark=", marked), func(b *testing.B) {
			s, err := startIn(b.TempDir())
			if err != nil {
				b.Fatal(err)
			}
			defer s.Close()
			if !marked {
				defer s.Log.mark.close()
				s.Log.mark = nil
			}
			for i := uint64(1); b.Loop(); i++ {
				if err := s.Log.StoreLog(sealedEntry(i, 300)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// pausedStable calls pause before each write.
type pausedStable struct {
	raft.StableStore
	pause func()
}

func (s pausedStable) Set(key, value []byte) error {
	s.pause()
	return s.StableStore.Set(key, value)
}

// Adding a checksum must not overwrite a vote that Raft stores at the same time.
func TestAddChecksums_DuringElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Stable{Under: clustertest.NewStable(), Fatal: &endings{}}
		castVote(t, s, 1)
		var writes atomic.Int32
		s.summed = func() bool { return true }
		s.Under = pausedStable{s.Under, func() {
			if writes.Add(1) == 1 {
				time.Sleep(time.Second)
			}
		}}
		go (&Stores{stable: s}).AddChecksums()
		synctest.Wait()
		castVote(t, s, 2)
		time.Sleep(time.Minute)
		if vote, summed, err := s.load(keyVote); !bytes.HasSuffix(vote, []byte("node-2")) || !summed {
			t.Errorf("the stored vote is %q, with checksum: %t, %v", vote, summed, err)
		}
	})
}

// A node that kept its term but lost the vote of that term could vote twice, so it must rejoin.
func TestAcknowledged_LostVote(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "stable.db")
	s, err := startIn(dir)
	succeed(t, err)
	castVote(t, s.stable, 1)
	succeed(t, s.stable.SetUint64(keyTerm, 2))
	beforeVote, err := os.ReadFile(path)
	succeed(t, err)
	castVote(t, s.stable, 2)
	succeed(t, s.Close(), os.WriteFile(path, beforeVote, 0o600))

	if _, err := startIn(dir); !asksToRejoin(err) {
		t.Errorf("start without the last vote = %v, want the advice to rejoin", err)
	}
}

// A corrupt watermark must not hide that the only member's log was rolled back.
func TestAcknowledged_SingleNode(t *testing.T) {
	for _, tt := range []struct {
		corruptMarks       int
		rolledBack, starts bool
	}{{1, false, true}, {1, true, false}, {2, true, false}} {
		dir := t.TempDir()
		s, err := startIn(dir)
		succeed(t, err)
		castVote(t, s.stable, 1)
		alone := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}}}
		first := &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(alone)}
		SealEntry(first)
		succeed(t, s.Log.StoreLog(first), s.Log.StoreLog(sealedEntry(2, 5)))
		if tt.rolledBack {
			succeed(t, s.Log.under.DeleteRange(2, 2))
		}
		succeed(t, s.Close())
		for _, path := range MarkFiles(filepath.Join(dir, AcknowledgedFile))[:tt.corruptMarks] {
			succeed(t, os.WriteFile(path, []byte("corrupt"), 0o600))
		}
		s, err = startIn(dir)
		if tt.starts {
			succeed(t, err)
			succeed(t, s.Close())
		} else if !asksToRejoin(err) {
			t.Errorf("%+v: the start returned %v, want a refusal", tt, err)
		}
	}
}

// Release 0.7 would leave a copy of the watermark outdated, and that copy would hide the loss of later entries.
func TestAcknowledged_NoCopyBeforeUpgrade(t *testing.T) {
	for _, upgraded := range []bool{false, true} {
		dir := t.TempDir()
		s, err := startWithoutCopy(dir)
		succeed(t, err)
		s.options.Copied = func() bool { return upgraded }
		s.AddChecksums()
		castVote(t, s.stable, 1)
		path := filepath.Join(dir, AcknowledgedFile)
		succeed(t, s.Close(), os.Remove(path))
		mark, err := ReadMark(s.options.FS, path)
		if (err == nil) != upgraded || upgraded && mark.Term != 1 {
			t.Errorf("upgraded: %t: got %+v and %v, want a current copy only after the upgrade", upgraded, mark, err)
		}
	}
}

// lockingFile syncs slowly, and blocks writes meanwhile.
type lockingFile struct {
	vfs.File
	lock chan struct{}
	sync time.Duration
}

func (f lockingFile) WriteAt(b []byte, offset int64) (int, error) {
	f.lock <- struct{}{}
	defer func() { <-f.lock }()
	return f.File.WriteAt(b, offset)
}

func (f lockingFile) SyncData() error {
	f.lock <- struct{}{}
	defer func() { <-f.lock }()
	time.Sleep(f.sync)
	return f.File.SyncData()
}

// An append does not wait for a sync of the watermark, and is recorded before it is acknowledged.
func TestAcknowledged_SlowSync(t *testing.T) {
	for _, sync := range []time.Duration{markSyncDelay / 4, 3 * markSyncDelay / 2, 5 * markSyncDelay} {
		synctest.Test(t, func(t *testing.T) {
			disk := crashfs.New()
			paths := MarkFiles("/" + AcknowledgedFile)
			mark := newAcknowledged(&endings{}, Progress{})
			for _, path := range paths {
				f, err := watermark.Create(disk, path, mark.now)
				succeed(t, err)
				f.File = lockingFile{f.File, make(chan struct{}, 1), sync}
				mark.files = append(mark.files, f)
			}

			var want Progress
			for i := range uint64(60) {
				time.Sleep(markSyncDelay / 7)
				want = Progress{EntryID{i / 5, i}, i / 3, i / 4}
				begun := time.Now()
				succeed(t, mark.raise(func(p *Progress) { *p = want }))
				if waited := time.Since(begun); waited > 0 {
					t.Fatalf("with syncs of %s, write %d waited for %s", sync, i, waited)
				}
				synctest.Wait()
				if got, err := ReadMark(disk, paths[0]); got != want || err != nil {
					t.Fatalf("with syncs of %s, a restart would find %+v and %v, want %+v", sync, got, err, want)
				}
			}

			time.Sleep(markSyncDelay + 4*sync)
			afterPowerFailure := disk.CrashClone(vfs.CrashCloneCfg{})
			for _, path := range paths {
				var got Progress
				if err := watermark.Read(afterPowerFailure, path, &got); got != want || err != nil {
					t.Errorf("with syncs of %s, %s ends with %+v and %v, want %+v", sync, path, got, err, want)
				}
			}
			succeed(t, mark.close())
		})
	}
}

package archive_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
)

// succession is an archive with an old log, and a log that was restored from it without its last events.
type succession struct {
	t        *testing.T
	dir      string
	store    archive.Store
	old, own *archive.Archiver
	ownLog   *archivetest.Log
	began    time.Time
}

// newSuccession must run in virtual time. The old log's last heartbeat is a second before the restore.
func newSuccession(t *testing.T) *succession {
	s := &succession{t: t, dir: t.TempDir(), ownLog: archivetest.New(t)}
	s.store = archive.NewFolder(nil, s.dir)
	oldLog := archivetest.New(t)
	s.ownLog.ID, s.ownLog.Continues = restoredID, []event.Ancestor{{Log: oldLog.LogID(), Position: 80}}
	oldLog.Add(80, 1, "confidential")
	oldLog.Add(5, 1, "left out")
	s.ownLog.Add(80, 1, "confidential")
	s.ownLog.Add(1, 1, "own")
	time.Sleep(max(0, time.Until(time.Unix(0, oldLog.Time))) + time.Hour)

	s.old, s.own = newArchiver(oldLog, s.store), newArchiver(s.ownLog, s.store)
	s.old.Server, s.old.Run = "old", "run"
	upload(t, s.old)
	s.beatOld()
	s.began = time.Now()
	upload(t, s.own)
	must(t, s.own.Beat(t.Context(), time.Minute, s.began, time.Time{}))
	time.Sleep(time.Second)
	remove(t, s.ownLog, 5)
	return s
}

func (s *succession) beatOld() {
	if err := s.old.Beat(s.t.Context(), time.Minute, time.Time{}, time.Time{}); err != nil {
		s.t.Error(err)
	}
	time.Sleep(time.Second)
}

func (s *succession) adopt() error {
	_, err := archive.AdoptPlace(s.t.Context(), filepath.Join(s.dir, restoredID))
	return err
}

// erase returns why the old log may still have an erased payload.
func (s *succession) erase() error {
	found, err := s.own.EraseEarlier(s.t.Context(), archivetest.Erasure([]uint64{5}, 100), s.began)
	if must(s.t, err); len(found) != 1 {
		s.t.Fatalf("got %+v, want one earlier log", found)
	}
	return found[0].Err
}

// expectSettled checks whether a restore selects the new log by itself, and that the status agrees.
func (s *succession) expectSettled(when string, want bool) {
	s.t.Helper()
	survey, err := archive.SurveyPlace(s.t.Context(), s.dir)
	must(s.t, err)
	chosen, err := survey.Choose(s.t.Context(), archive.Wish{})
	if got := err == nil && chosen.Log == restoredID; got != want || !want && !errors.As(err, new(*archive.SeveralError)) {
		s.t.Errorf("%s, a restore selects the new log: %t (%v), want %t", when, got, err, want)
	}
	doubt, err := s.own.Doubt(s.t.Context())
	if must(s.t, err); (doubt == "") != want || !want && !strings.Contains(doubt, "adopt-archive "+s.own.Place()+"'") {
		s.t.Errorf("%s, the status warns %q, want a warning with the command: %t", when, doubt, !want)
	}
}

func TestAdopt_SettlesWhichLogIsCurrent(t *testing.T) {
	for name, outlivesRestore := range map[string]bool{"stopped just before the restore": false, "stopped just after it": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSuccession(t)
				if outlivesRestore {
					s.beatOld()
				}
				must(t, s.old.Deregister(t.Context()))
				s.expectSettled("before the adoption", false)
				before, err := s.own.Neighbours(t.Context())
				must(t, errors.Join(err, s.adopt()))
				s.expectSettled("after the adoption", true)
				if after, err := s.own.Neighbours(t.Context()); err != nil || after == before {
					t.Errorf("the adoption does not make the node survey the archive again (%v)", err)
				}
				must(t, s.erase())

				s.beatOld()
				s.expectSettled("after the old cluster has returned", false)
			})
		})
	}
}

// A restore cannot tell a test copy from a replacement if the original is lost before its next heartbeat.
func TestAdopt_ConfirmsRestoredLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSuccession(t)
		unconfirmed := func() *archive.Summary {
			survey, err := archive.SurveyPlace(t.Context(), s.dir)
			must(t, err)
			restored, err := survey.Choose(t.Context(), archive.Wish{Name: restoredID})
			must(t, err)
			return survey.Unconfirmed(restored)
		}
		if original := unconfirmed(); original == nil || original.Place != s.old.Place() {
			t.Errorf("before the adoption, the possible original is %+v, want %s", original, s.old.Place())
		}
		must(t, s.adopt())
		if original := unconfirmed(); original != nil {
			t.Errorf("after the adoption, the possible original is %s, want none", original.Place)
		}

		s.beatOld() // the operator has returned to the old cluster
		_, err := archive.AdoptPlace(t.Context(), s.old.Place())
		if older, ok := errors.AsType[*archive.OlderLogError](err); !ok || older.Later != s.own.Place() {
			t.Errorf("adopting the old log returned %v, want a warning that names %s", err, s.own.Place())
		}
	})
}

func TestAdopt_SparesRunningLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSuccession(t)
		s.beatOld()
		time.AfterFunc(time.Minute, s.beatOld)
		if err := s.adopt(); !errors.As(err, new(*archive.RunningError)) {
			t.Errorf("the adoption returned %v, want it to notice the heartbeat", err)
		}
		s.expectSettled("while the old cluster runs", false)
		if err := s.erase(); !errors.Is(err, archive.ErrInUse) || !strings.Contains(err.Error(), "adopt-archive "+s.own.Place()+"'") {
			t.Errorf("an erasure returned %v, want a refusal that names the command", err)
		}

		must(t, errors.Join(s.old.Deregister(t.Context()), s.adopt()))
		s.expectSettled("after it has stopped, and the adoption was repeated", true)
		must(t, s.erase())
	})
}

// The old cluster has crashed, so one of its uploads may still reach its own directory.
func TestArchiver_EraseEarlierAwaitsLateUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSuccession(t)
		name := archivetest.ID + "/log/" + "00000000000000000001.seg"
		inFlight, err := s.store.Get(t.Context(), name, 0, 1<<30)
		must(t, errors.Join(err, s.adopt()))
		late, ok := errors.AsType[*archive.LateError](s.erase())
		if !ok {
			t.Fatal("the erasure does not wait for the uploads of the old cluster")
		}
		must(t, s.store.Put(t.Context(), name, strings.NewReader(string(inFlight)), false))
		time.Sleep(time.Until(late.Until) + time.Second)
		must(t, s.erase())
		if stored, err := s.store.Get(t.Context(), name, 0, 1<<30); err != nil || string(stored) == string(inFlight) {
			t.Errorf("the late upload was not replaced (%v)", err)
		}
	})
}

package archive_test

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
)

// Logs describes each log in an archive, starting with the one that has the latest event.
func TestLogs(t *testing.T) {
	dir := t.TempDir()
	if _, err := archive.Logs(t.Context(), dir); !errors.Is(err, archive.ErrNone) {
		t.Errorf("an empty directory: %v", err)
	}
	old, next := archivetest.New(t), archivetest.New(t)
	old.Add(90, 1, "a") // some finished segments, and a recent file
	next.ID = "0190a5b6-7c00-7000-8000-0000000000b2"
	next.Continues = []event.Ancestor{{Log: old.LogID(), Position: 80}}
	next.Time = old.Time
	next.Add(5, 1, "b")
	store := archive.NewFolder(nil, dir)
	for _, n := range []*archivetest.Log{old, next} {
		_, err := newArchiver(n, store).Upload(t.Context())
		must(t, err)
	}
	summary := func(n *archivetest.Log) archive.Summary {
		return archive.Summary{
			History: event.History{Log: n.LogID(), Ancestors: append([]event.Ancestor{}, n.Continues...)},
			Place:   filepath.Join(dir, n.LogID()), Position: n.Last(), Time: time.Unix(0, n.Time),
		}
	}
	same := func(got archive.Summary, n *archivetest.Log) bool {
		return reflect.DeepEqual(archive.Summary{History: got.History, Place: got.Place, Position: got.Position, Time: got.Time}, summary(n))
	}
	if all, err := archive.Logs(t.Context(), dir); err != nil || !slices.EqualFunc(all, []*archivetest.Log{next, old}, same) {
		t.Errorf("got %+v, %v", all, err)
	}
	if all, err := archive.Logs(t.Context(), summary(old).Place+"/"); err != nil || !slices.EqualFunc(all, []*archivetest.Log{old}, same) {
		t.Errorf("one log: got %+v, %v", all, err)
	}
	must(t, os.RemoveAll(filepath.Join(summary(old).Place, "recent"))) // what is left ends with a finished segment
	if all, err := archive.Logs(t.Context(), summary(old).Place); err != nil || all[0].Position == 0 || all[0].Position >= old.Last() || all[0].Time.UnixNano() >= old.Time {
		t.Errorf("without recent files: got %+v, %v", all, err)
	}
}

// A log that can't be read is never left out silently, because it may be the newest.
func TestLogs_NoneIsSkipped(t *testing.T) {
	for want, spoil := range map[string]func(dir string) error{
		"is a dangling symlink": func(dir string) error { return os.Symlink(dir+"-not-mounted", dir) },
		"by a later release": func(dir string) error {
			return errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(dir+"/BACKUP", []byte(`{"format":99,"log":"`+restoredID+`"}`), 0o600))
		},
	} {
		place, n := t.TempDir(), archivetest.New(t)
		n.Add(5, 1, "a")
		upload(t, newArchiver(n, archive.NewFolder(nil, place)))
		must(t, spoil(place+"/"+restoredID))
		if _, err := archive.Logs(t.Context(), place); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), restoredID) {
			t.Errorf("got %v, want %q", err, want)
		}
		if logs, err := archive.Logs(t.Context(), place+"/"+n.LogID()); err != nil || len(logs) != 1 {
			t.Errorf("the other log by its name: %v, %v", logs, err)
		}
	}
}

// AnyLogs also finds a manual backup, which must prevent nodes from creating a new log.
func TestAnyLogs_ManualBackup(t *testing.T) {
	place := t.TempDir()
	must(t, os.WriteFile(place+"/notes.txt", nil, 0o600))
	if logs, err := archive.AnyLogs(t.Context(), place); err != nil || len(logs) > 0 {
		t.Errorf("without a log: %v, %v", logs, err)
	}
	must(t, os.WriteFile(place+"/BACKUP", []byte(`{"format":2,"log":"`+restoredID+`","position":7}`), 0o600))
	if logs, err := archive.AnyLogs(t.Context(), place); err != nil || len(logs) != 1 || logs[0].Log != restoredID || logs[0].Position != 7 {
		t.Errorf("got %+v, %v", logs, err)
	}
}

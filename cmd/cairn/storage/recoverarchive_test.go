package storage

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
	"cairn/feature/backup"
	"cairn/feature/offline"
	"cairn/snapshot/datadir"
)

// A cloned machine has taken over the log's archive directory, so the data for a recovery is in another one. The operator
// sees both and can select one.
func TestRecover_FindsAllArchives(t *testing.T) {
	place, logger := t.TempDir(), slog.New(slog.DiscardHandler)
	own, copied := archivetest.New(t), archivetest.New(t)
	own.Add(40, 1, "a")
	copied.Add(40, 1, "a")
	a := &archive.Archiver{Log: own, Store: archive.NewFolder(nil, place), Logger: logger}
	other := &archive.Archiver{Log: copied, Store: archive.NewFolder(nil, place), Logger: logger}
	_, err := a.Upload(t.Context())
	copied.Time++
	copied.Add(30, 1, "b")
	_, err2 := other.Upload(t.Context())
	own.Add(50, 1, "c")
	_, err3 := a.Upload(t.Context())
	if err := errors.Join(err, err2, err3); err != nil || a.Place() == other.Place() {
		t.Fatalf("both are in %s: %v", a.Place(), err)
	}

	var screen bytes.Buffer
	cairn := &cli.App{Stderr: &screen}
	found, err := findArchived(t.Context(), cairn, place, archivetest.ID)
	if err != nil || len(found) != 2 {
		t.Fatalf("found %+v, %v", found, err)
	}
	if err := printCopies(cairn, found); err == nil || !strings.Contains(err.Error(), "name the right one with --archive") {
		t.Errorf("got %v", err)
	}
	for _, one := range []struct {
		place string
		log   *archivetest.Log
	}{{a.Place(), own}, {other.Place(), copied}} {
		if !strings.Contains(screen.String(), "  "+words.Thousands(one.log.Last())+"  "+one.place+"\n") {
			t.Errorf("no %s up to %d in\n%s", one.place, one.log.Last(), &screen)
		}
		found, err := findArchived(t.Context(), cairn, one.place, archivetest.ID)
		if err != nil || len(found) != 1 || found[0].Position != one.log.Last() || len(found[0].Archived.Segments) == 0 {
			t.Errorf("at %s it finds %+v, %v", one.place, found, err)
		}
	}
}

// If a node and its archive have diverged, the operator sees the contents of each and the command to choose it.
func TestRecover_DivergedArchive(t *testing.T) {
	t.Setenv("SUDO_USER", "")
	var screen bytes.Buffer
	a := &cli.App{Stderr: &screen}
	r := &offline.Recovery{NodeID: "node-1", Extent: offline.Extent{Position: 1900, Applied: 1900}, LastTime: "2026-05-04T12:00:00Z", Archive: datadir.Archive{Place: "s3://backups"}}
	other := &archivedLog{location: "s3://backups/LOG", Manifest: &backup.Manifest{Position: 2100, Taken: "2026-05-04T11:00:00Z"}}
	f := &recoverFlags{dir: "/srv/data", secretFile: "/srv/secret"}
	printDiverged(a, r, &offline.PartedError{Common: 1200}, other, f)
	for _, want := range []string{
		"different events after position 1,200.",
		"\n  node-1: up to position 1,900, from 2026-05-04T12:00:00Z\n  s3://backups/LOG: up to position 2,100, from 2026-05-04T11:00:00Z\n",
		"\n  cairn recover --data /srv/data --secret-file /srv/secret --archive none\n",
		" && cairn restore s3://backups/LOG --data /srv/data --id node-1 --keep-tokens\n",
		" --after 1200 > rest.ndjson && cairn import rest.ndjson\n",
	} {
		if !strings.Contains(screen.String(), want) {
			t.Errorf("no %q in\n%s", want, &screen)
		}
	}
	if strings.Contains(screen.String(), "never have been committed") || strings.Contains(screen.String(), "--yes") {
		t.Errorf("the node had applied its events:\n%s", &screen)
	}
	r.Position, f.lost = 1907, []string{"node-2"} // the last events are only in Raft's log, which an export reads too
	printDiverged(a, r, &offline.PartedError{Common: 1900}, other, f)
	for _, want := range []string{" --lost node-2 --archive none\n", "never have been committed", " --after 1900 > rest.ndjson"} {
		if !strings.Contains(screen.String(), want) {
			t.Errorf("no %q in\n%s", want, &screen)
		}
	}
}

func TestRecover_CorruptArchiveOfSingleNode(t *testing.T) {
	damage := errors.New("damage")
	for archived, want := range []error{damage, nil} {
		r := &offline.Recovery{Alone: &offline.AloneError{}}
		r.Archived = uint64(archived)
		got := reportCorruptArchive(&cli.App{Stderr: new(bytes.Buffer)}, r, &recoverFlags{}, damage)
		if !errors.Is(got, want) {
			t.Errorf("with %d readable later events: got %v, want %v", archived, got, want)
		}
	}
}

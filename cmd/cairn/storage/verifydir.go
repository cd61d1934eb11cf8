package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/feature/offline"
	eventlog "cairn/log"
	"cairn/proof"
	"cairn/snapshot"
)

// storeHead saves the signed tree head for a backup's last position in the backup. If the node is too old to sign
// heads, it removes any stale one.
func storeHead(ctx context.Context, a *cli.App, dir string, position uint64) error {
	return a.WithClient(ctx, func(ctx context.Context, c *client.Client) error {
		head, err := c.TreeHead(ctx, position)
		if client.IsNotFound(err) {
			if err = os.Remove(filepath.Join(dir, archive.HeadFile)); errors.Is(err, os.ErrNotExist) {
				err = nil
			}
			return err
		}
		if err != nil {
			return err
		}
		return snapshot.ReplaceFile(vfs.Default, filepath.Join(dir, archive.HeadFile), head)
	})
}

// verifyBackup compares the events of a backup with signed heads.
func verifyBackup(ctx context.Context, a *cli.App, v *verdict, dir string) error {
	if err := useServiceStore(a, dir); err != nil {
		return err
	}
	fs, path, err := backup.Open(ctx, dir)
	if err != nil {
		return err
	}
	log, err := backup.OpenLog(fs, path)
	if err != nil {
		return err
	}
	if err := v.addHead(fs, fs.PathJoin(path, archive.HeadFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return errors.Join(err, log.Close())
	}
	return errors.Join(verifyEvents(ctx, a, v, log.ID, log.Position, log.Scan(1)), log.Close())
}

// verifyData compares the events of a stopped node with signed heads.
func verifyData(ctx context.Context, a *cli.App, v *verdict, dir string) error {
	log, err := offline.OpenLog(eventlog.Disk, dir)
	if err != nil {
		return err
	}
	files, err := log.Log(ctx)
	if err == nil {
		err = verifyEvents(ctx, a, v, files.Log, files.Position, log.Scan())
	}
	return errors.Join(err, log.Close())
}

// verifyEvents computes the tree from the events of scan.
func verifyEvents(ctx context.Context, a *cli.App, v *verdict, logID string, last uint64, scan *eventlog.Scanner) error {
	defer scan.Close()
	bar := cli.NewProgress(a.Stderr)
	defer bar.Clear()
	tree := proof.NewTree(logID)
	heads := map[uint64]proof.Head{} // computed tree heads, keyed by the size of each signed head
	for _, size := range v.sizes() {
		heads[size] = proof.Head{}
	}
	var history []event.Event
	var gone []uint64
	var recorded missingData
	for scan.Next() {
		if err := tree.Add(scan.Header()); err != nil {
			return err
		}
		e := scan.Event()
		if e.Erased {
			gone = append(gone, e.Position)
		}
		if e.Stream == event.StreamLog && !e.Erased {
			history = append(history, event.Event{Position: e.Position, Type: e.Type, Data: slices.Clone(e.Data)})
		}
		if err := recorded.add(e); err != nil {
			return err
		}
		if _, asked := heads[tree.Size()]; asked {
			head, err := tree.Head()
			if err != nil {
				return err
			}
			heads[tree.Size()] = head
		}
		if tree.Size()%4096 == 0 {
			if err := ctx.Err(); err != nil {
				return err
			}
			bar.Events("reading events", tree.Size(), last)
		}
	}
	head, err := tree.Head()
	if err != nil {
		return err
	}
	v.setHead(head)
	if err := scan.Err(); err != nil {
		return err
	}
	ancestors, err := event.Ancestors(history)
	if err != nil {
		return err
	}
	v.setAncestors(ancestors)
	v.compareHeads(heads)
	v.missing(gone, recorded, "")
	proved := v.Events
	for _, position := range gone {
		if position <= proved {
			v.Events--
		}
	}
	return nil
}

// compareHeads compares the computed heads with the signed ones. The directory may be older than the
// newest signed head.
func (v *verdict) compareHeads(heads map[uint64]proof.Head) {
	newest := uint64(0)
	for _, before := range v.earlier() {
		newest = max(newest, before.Size)
		if before.Size > v.Size && before.Log == v.Log {
			continue
		}
		want := before.Head
		want.Log = v.Log // an ancestor log has the same tree over the shared events
		var err error
		if heads[before.Size] != want {
			err = fmt.Errorf("the first %s don't match the signed head", words.Counted(before.Size, "event"))
		} else {
			v.Events = max(v.Events, before.Size)
		}
		v.addContinuation(before, err)
	}
	switch {
	case len(v.Findings)+len(v.Unproved) > 0:
	case v.Events == 0 && newest > 0:
		v.unproved("there are %s, but the signed head covers %s: the directory is older, or its end is missing. Get the head for its size from a running node, GET /v1/tree/head?size=%d, and give it with --head",
			words.Counted(v.Size, "event"), words.Thousands(newest), v.Size)
	case v.Events == 0:
		v.unproved("the events are intact, but there is no signed head to compare them with: 'cairn verify' stores that of a cluster, or give a file with --head")
	case v.Events < v.Size:
		v.note("the last %s are newer than the newest signed head: nothing proves them yet", words.Counted(v.Size-v.Events, "event"))
	case newest > v.Size:
		v.note("a later head covers %s: the directory is older, or its end is missing", words.Counted(newest, "event"))
	}
}

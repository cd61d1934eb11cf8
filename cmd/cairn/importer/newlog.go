package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/backup"
	"cairn/snapshot/datadir"
)

// maxFaults limits how many errors are reported while validating the files for a new log.
const maxFaults = 10

// beginning imports files as the initial contents of a new log.
type beginning struct {
	*importer
	files  []pastFile
	faults int
}

// reporter returns a function that reports an invalid line of a file, and returns false after limit such lines.
func (b *beginning) reporter(file, limit int) func(*parsed) bool {
	return func(p *parsed) bool {
		b.bar.Printf("%sline %d: %s", b.files[file].name, p.line, explain(p.err))
		b.faults++
		return b.faults < limit
	}
}

// check validates the regular files. It skips pipes, which cannot be read twice.
func (b *beginning) check() error {
	n := 0
	for i, file := range b.files {
		if file.regular == nil {
			continue
		}
		first, err := openImport(file.regular, file.regular, b.flags)
		if err != nil {
			return err
		}
		for range first.events(b.reporter(i, maxFaults)) {
			n++
			b.bar.Events("checking", uint64(n), 0)
		}
		if err := first.close(); err != nil {
			return err
		}
		if _, err := file.regular.Seek(0, io.SeekStart); err != nil {
			return err
		}
	}
	b.flags.quiet = b.files[0].regular != nil // check has printed all notes; multiple files are always regular
	if b.faults > 0 {
		b.bar.Printf("no log was created; correct or remove these lines, and repeat the import")
	}
	return linesFailed(b.faults)
}

// events yields the events of all files, and closes them.
func (b *beginning) events(yield func(backup.Past, error) bool) {
	var all []iter.Seq2[backup.Past, error]
	for i, from := range b.files {
		file, err := openImport(from.in, from.regular, b.flags)
		if err != nil {
			yield(backup.Past{}, err)
			return
		}
		defer func() { _ = file.close() }() // a failure only leaves temporary files behind
		all = append(all, func(yield func(backup.Past, error) bool) {
			for p := range file.events(b.reporter(i, 1)) {
				line := p.line*len(b.files) + i // encodes the file index for refused
				if !yield(backup.Past{Event: p.event, Time: p.time, Line: line}, nil) {
					return
				}
			}
			if b.faults > 0 {
				yield(backup.Past{}, errStopped)
			}
		})
	}
	n := 0
	for e, err := range mergePast(all) {
		n++
		b.bar.Events("applying", uint64(n), 0)
		if !yield(e, err) {
			return
		}
	}
}

// refused adds the file name and line to the error for a rejected event.
func (b *beginning) refused(err error) error {
	p, ok := errors.AsType[*backup.PastError](err)
	if !ok || len(b.files) == 1 {
		return err
	}
	file := b.files[p.Line%len(b.files)] // events has encoded both the file and the line in p.Line
	line := p.Line / len(b.files)
	return fmt.Errorf("%s%w", file.name, &backup.PastError{Line: line, Reason: p.Reason})
}

// beginLog validates the files, and then creates a data directory whose log contains their events.
func (im *importer) beginLog(ctx context.Context, files ...pastFile) error {
	f := im.flags
	begun := time.Now()
	b := &beginning{importer: im, files: files}
	if err := b.check(); err != nil {
		return err
	}
	data, err := datadir.Abs(f.Data)
	if err != nil {
		return err
	}
	result, err := backup.Begin(ctx, backup.BeginOptions{
		FS:     vfs.Default,
		Data:   data,
		NodeID: f.NodeID,
		Raft:   "127.0.0.1:7071",
		Own:    cli.ChownFunc(data),
	}, b.events)
	im.bar.Clear()
	if errors.Is(err, errStopped) {
		return &cli.ReportedError{Err: errors.New("there is no new node")}
	}
	if err != nil {
		return b.refused(err)
	}
	duplicatesNote := ""
	if result.Duplicate > 0 {
		duplicatesNote = fmt.Sprintf("left out: %s with the same id and content as an earlier one. Equal rows of two files have the same id, unless --map id=… makes another\n", words.Counted(result.Duplicate, "event"))
	}
	return im.app.PrintDone(result, "%s is node %s of the new log %s, with %s from %s to %s, in %.1f s\n%s"+
		"start it with 'cairn-node -data %s', then others, with empty directories, with -join\n",
		words.Printable(data), words.Printable(result.NodeID), words.Printable(result.Log), words.Counted(result.Events, "event"), result.FirstTime, result.LastTime, time.Since(begun).Seconds(), duplicatesNote, words.Printable(data))
}

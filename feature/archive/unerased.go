package archive

import (
	"errors"
	"io/fs"
	"slices"

	"cairn/internal/positions"
	eventlog "cairn/log"
)

// Unerased is the first payload in an archived file that an erasure should have removed.
type Unerased struct {
	File     string // path or URL
	Offset   int64
	Position uint64
}

// FindUnerased returns the files of the log's own directory that have the payload of an erased event, including files that
// a restore does not need, unless they are in cold storage. The caller has found that the sealed segments lack the payloads
// in wiped, which saves reading them again.
func (d *Dir) FindUnerased(erased []uint64, wiped *positions.Set) (found []Unerased, err error) {
	if len(erased) == 0 {
		return nil, nil
	}
	listed, err := list(d.ctx, d.store, d.dir)
	if err != nil {
		return nil, err
	}
	inRecent := (*positions.Set)(nil).With(erased)
	inSealed := (*positions.Set)(nil).With(slices.DeleteFunc(slices.Clone(erased), wiped.Has))

	for _, p := range slices.Concat(listed.finished, listed.recent) {
		wanted := inRecent
		if p.finished {
			wanted = inSealed
		}
		file := listed.files[p.name()]
		if file.Cold || !p.hasAny(wanted) {
			continue
		}
		files, path := onlyFile(d.ctx, d.store, file)
		err := eventlog.Dump(files, path, func(piece eventlog.Piece) error {
			if !hasPayloadOf(piece.Record, wanted) {
				return d.ctx.Err()
			}
			found = append(found, Unerased{File: path, Offset: piece.Offset, Position: piece.Record.Event.Position})
			return errFound
		})
		isGone := errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrReplaced) // the cluster keeps uploading
		if err != nil && !isGone && !errors.Is(err, errFound) {
			return nil, err
		}
	}
	return found, nil
}

// hasPayloadOf reports whether record is one of the events, and still has its payload. record may be nil.
func hasPayloadOf(record *eventlog.DumpedRecord, events *positions.Set) bool {
	return record != nil && record.Payload == nil && !record.Event.Erased && events.Has(record.Event.Position)
}

// hasAny reports whether p covers one of the events.
func (p part) hasAny(events *positions.Set) bool {
	next, hasNext := events.Next(p.first)
	return hasNext && next <= p.last
}

package offline

import (
	"encoding/hex"
	"encoding/json"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/event"
	"cairn/fsm/access"
	eventlog "cairn/log"
)

// Part is one element of a segment file: the header, a frame, a record, the footer, or a corrupt range. Kind determines
// which fields are set.
type Part struct {
	Kind   PartKind `json:"part"`
	Offset int64    `json:"offset"`
	Size   int64    `json:"size"` // in bytes; includes a frame's records, and for corruption covers the skipped range

	// Set for the segment header and the footer.
	LogID       string `json:"log_id,omitempty"`
	SegmentSize int64  `json:"segment_size,omitempty"`
	Base        uint64 `json:"base,omitempty"`

	// Set for a frame. The footer has positions and times, too.
	Index    uint64 `json:"index,omitempty"`
	Term     uint64 `json:"term,omitempty"`
	First    uint64 `json:"first,omitempty"`
	Last     uint64 `json:"last,omitempty"`
	Time     string `json:"time,omitempty"` // for the footer, the time of the segment's first event
	LastTime string `json:"last_time,omitempty"`
	Hash     string `json:"hash,omitempty"`

	// Set for a record. JSON is the event as in the HTTP API.
	Event  *event.Event    `json:"-"`
	JSON   json.RawMessage `json:"event,omitempty"`
	Digest string          `json:"digest,omitempty"`
	Salt   string          `json:"salt,omitempty"`

	Damage string `json:"damage,omitempty"` // also set for a record with a damaged payload
}

// PartKind identifies the type of a Part.
type PartKind string

const (
	PartSegment PartKind = "segment"
	PartFrame   PartKind = "frame"
	PartRecord  PartKind = "record"
	PartFooter  PartKind = "footer"
	PartDamage  PartKind = "damage"
)

// Dump calls visit for each part of a segment file, in order, skipping frames and records before position from. It
// continues after corruption where possible (see eventlog.Dump), and reports whether it found any. Part.Event is valid
// only until visit returns. An event includes its author's token name only if the token was created in the same file.
func Dump(fs vfs.FS, path string, from uint64, visit func(*Part) error) (damaged bool, err error) {
	names := access.NewRegistry()
	err = eventlog.Dump(fs, path, func(p eventlog.Piece) error {
		part := Part{Offset: p.Offset, Size: p.Size}
		switch {
		case p.Header != nil:
			part.Kind = PartSegment
			part.LogID = uuid.UUID(p.Header.LogID).String()
			part.SegmentSize = p.Header.SegmentSize
			part.Base = p.Header.Base
		case p.Frame != nil:
			if p.Frame.Last < from {
				return nil
			}
			part.Kind = PartFrame
			part.Index = p.Frame.Index
			part.Term = p.Frame.Term
			part.First = p.Frame.First
			part.Last = p.Frame.Last
			part.Time = event.FormatTime(p.Frame.Time)
		case p.Record != nil:
			damaged = damaged || p.Record.Payload != nil
			e := &p.Record.Event
			if e.Stream == event.StreamAccess && p.Record.Payload == nil {
				_ = names.Apply(e) // on error, the token's name is simply omitted
			}
			e.By = names.Name(e.ByNumber)
			if e.Position < from {
				return nil
			}
			part.record(p.Record)
		case p.Footer != nil:
			part.Kind = PartFooter
			part.Base = p.Footer.Base
			part.First = p.Footer.Base
			part.Last = p.Footer.Last
			part.Time = event.FormatTime(p.Footer.FirstTime)
			part.LastTime = event.FormatTime(p.Footer.LastTime)
			part.Hash = hex.EncodeToString(p.Footer.Hash[:])
		default:
			damaged = true
			part.Kind = PartDamage
			part.Damage = reason(p.Damage)
		}
		return visit(&part)
	})
	return damaged, err
}

func (p *Part) record(r *eventlog.DumpedRecord) {
	e := r.Event
	if e.ContentType == "" && !json.Valid(e.Data) {
		e.Data = []byte("null") // damaged, or never JSON
	}
	if len(e.Meta) > 0 && !json.Valid(e.Meta) {
		e.Meta = nil
	}

	p.Kind = PartRecord
	p.Event = &r.Event
	p.JSON = event.AppendJSON(nil, &e)
	p.Digest = hex.EncodeToString(r.Digest[:])
	p.Salt = hex.EncodeToString(r.Salt[:])
	if r.Payload != nil {
		p.Damage = reason(r.Payload)
	}
}

// reason returns an error's text without the file and offset, which the caller already reports.
func reason(err error) string {
	if c, ok := errors.AsType[*eventlog.CorruptError](err); ok {
		return c.Reason
	}
	return err.Error()
}

package event

import (
	"encoding/binary"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"slices"
)

// The system stream and event type that record stream deletions. They require ClusterVersionDeletions.
const (
	StreamDeletions    = "$deletions"
	TypeStreamsDeleted = "streams-deleted"

	MaxDeleted        = 100_000 // maximum number of events per StreamsDeleted
	MaxDeletedStreams = 1_000   // maximum number of streams per StreamsDeleted
)

// StreamsDeleted deletes streams or truncates their oldest events. A node that has applied it no longer returns those
// events. A large deletion is split into several StreamsDeleted events with the same deletion ID.
type StreamsDeleted struct {
	Deletion string `json:"deletion"` // deletion ID, a UUID
	By       string `json:"by,omitempty"`
	// Expired is the category or pattern whose expiry rule caused the deletion. It is empty if a client requested the deletion.
	Expired string          `json:"expired,omitempty"`
	Streams []DeletedStream `json:"streams"`
	// Timers lists, in ascending order, finished timers whose streams an earlier event has deleted. If it is set, Streams
	// is empty, and a TimersOutlined event follows in the same append. It requires ClusterVersionEndedTimers.
	Timers []DeletedTimer `json:"timers,omitempty"`
	// History identifies the log that the positions refer to.
	History
}

// DeletedTimer is a finished timer that loses its copy of the events that it would have appended.
type DeletedTimer struct {
	Position uint64 `json:"position"` // position of the timer's TimerSet event; the next event holds the copy
	// Reason is the position of the reason for the timer's rejection, if that may quote the copy and is removed too.
	Reason uint64 `json:"reason,omitzero"`
}

// TimerPayloads returns the positions of the events that lose their payloads because of d.Timers, in no particular order.
func (d *StreamsDeleted) TimerPayloads() (positions []uint64) {
	for _, t := range d.Timers {
		positions = append(positions, t.Position+1)
		if t.Reason > 0 {
			positions = append(positions, t.Reason)
		}
	}
	return positions
}

// MarshalJSON also lists the payloads of d.Timers as events of StreamTimers, through version 0. Programs of release 0.8 do not
// know Timers, so 'cairn verify' would otherwise report those payloads as missing without a record. DecodeDeletion drops the entry.
func (d StreamsDeleted) MarshalJSON() ([]byte, error) {
	type plain StreamsDeleted // has no methods
	if len(d.Timers) > 0 {
		payloads := d.TimerPayloads()
		slices.Sort(payloads)
		d.Streams = append(slices.Clip(d.Streams), DeletedStream{Stream: StreamTimers, Positions: DeletedPositions(payloads)})
	}
	return json.Marshal(plain(d))
}

// DeletedStream describes the events that a StreamsDeleted removes from one stream.
type DeletedStream struct {
	Stream  string `json:"stream"`
	Through uint64 `json:"through"` // the last version that is deleted
	// Whole is true if the entire stream is deleted. A later append recreates the stream, starting at version
	// Through+1.
	Whole bool `json:"whole,omitempty"`
	// Positions holds the ascending positions of the newly deleted events, delta-encoded as uvarints.
	Positions []byte `json:"positions"`
	// Timers holds the positions of the timer-append events that contain copies of those events, encoded like Positions.
	// They stay in their stream, but lose their payloads. It requires ClusterVersionTimeouts.
	Timers []byte `json:"timers,omitempty"`
}

// DeletedPositions encodes positions, which must be ascending, for DeletedStream.Positions.
func DeletedPositions(positions []uint64) []byte {
	b := make([]byte, 0, 2*len(positions)+8)
	last := uint64(0)
	for _, p := range positions {
		b = binary.AppendUvarint(b, p-last)
		last = p
	}
	return b
}

// Events returns the positions of the deleted events.
func (d *DeletedStream) Events() ([]uint64, error) { return d.decode(d.Positions) }

// Copies returns the positions in Timers.
func (d *DeletedStream) Copies() ([]uint64, error) { return d.decode(d.Timers) }

func (d *DeletedStream) decode(b []byte) ([]uint64, error) {
	positions := make([]uint64, 0, (len(b)+1)/2)
	last := uint64(0)
	for len(b) > 0 {
		gap, n := binary.Uvarint(b)
		if n <= 0 || gap == 0 || last+gap < last {
			return nil, fmt.Errorf("positions of stream %s: %w", d.Stream, ErrMalformed)
		}
		last += gap
		positions = append(positions, last)
		b = b[n:]
	}
	return positions, nil
}

// IsDeletion reports whether an event deletes streams.
func IsDeletion(e *Event) bool {
	return e.Stream == StreamDeletions && e.Type == TypeStreamsDeleted
}

// DecodeDeletion decodes the StreamsDeleted payload of e.
func DecodeDeletion(e *Event) (*StreamsDeleted, error) {
	var d StreamsDeleted
	// A starting node decodes every deletion. This decoder is several times as fast as encoding/json, whose leniency the
	// options preserve.
	if err := jsonv2.Unmarshal(e.Data, &d, jsonv2.MatchCaseInsensitiveNames(true), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)); err != nil {
		return nil, fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
	}
	if len(d.Timers) > 0 { // see MarshalJSON
		d.Streams = slices.DeleteFunc(d.Streams, func(s DeletedStream) bool { return s.Stream == StreamTimers })
	}
	return &d, nil
}

// TypeDeletionsReleased, in StreamDeletions, records that no node needs the payloads of certain deleted events any
// more.
const TypeDeletionsReleased = "deletions-released"

// DeletionsReleased lists the deletions whose event payloads are no longer needed and may be removed from all files.
type DeletionsReleased struct {
	Deletions []uint64 `json:"deletions"` // positions of the StreamsDeleted events, ascending
	// Through is the position at which the fields that projections still need were extracted from the deleted events
	// (see Extract). The release is rejected if a schema has been registered since then, and from
	// ClusterVersionRetainedFields on also if a projection has been redefined.
	Through uint64 `json:"through,omitzero"`
}

// DecodeRelease decodes the DeletionsReleased payload of e.
func DecodeRelease(e *Event) (*DeletionsReleased, error) {
	var r DeletionsReleased
	if err := json.Unmarshal(e.Data, &r); err != nil {
		return nil, fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
	}
	return &r, nil
}

package event

import (
	"encoding/json"
	"fmt"
	"iter"
	"slices"
)

// The system stream that preserves the fields of deleted events that projections need, so that the payloads can be
// removed. It requires ClusterVersionDeletions.
const (
	StreamExtracts      = "$extracts"
	TypeEventsExtracted = "events-extracted"
)

// EventsExtracted is the payload of a system event that stores a batch of Extracts.
type EventsExtracted struct {
	Extracts []Extract `json:"extracts"`
	// Through is set if the extracts replace larger ones. They suffice for the projections and schemas as of that position. It
	// requires ClusterVersionReducedExtracts.
	Through uint64 `json:"through,omitzero"`
}

// Extract holds those fields of a deleted event's data and metadata that projections read. It lets them rebuild the
// same rows after the payload is gone.
type Extract struct {
	Position uint64          `json:"position,omitzero"`
	Data     json.RawMessage `json:"data,omitempty"` // in the schema version that the projections applied; empty if they read no data
	Meta     json.RawMessage `json:"meta,omitempty"`
	Size     int             `json:"size"`           // original data size in bytes, which rows keep track of
	Type     string          `json:"type,omitempty"` // type name after upcasting; empty if unchanged
	// OfRow is true if the extract also applies to the projection row that is keyed by the event's own stream.
	OfRow bool `json:"of_row,omitzero"`
	// Schema is the schema version of Data. Unless Described is set, it is 0 for versions from before ClusterVersionReleases.
	Schema uint32 `json:"schema,omitzero"`

	// The remaining fields require ClusterVersionRetainedFields, from which on Described is always set.
	Described bool `json:"described,omitzero"`
	// Correction is 0 unless Data was converted by way of a schema that corrects an earlier conversion. It then counts
	// such schemas in log order.
	Correction uint32 `json:"correction,omitzero"`
	// AbsentData and AbsentMeta list the fields that projections read, but that the event did not have.
	AbsentData []string `json:"absent_data,omitempty"`
	AbsentMeta []string `json:"absent_meta,omitempty"`
	// OtherForms holds the fields for projections that receive other schema versions. Its elements omit Position, Size, OfRow
	// and Described.
	OtherForms []Extract `json:"other_forms,omitempty"`
}

// IsExtraction reports whether e is an EventsExtracted system event.
func IsExtraction(e *Event) bool { return e.Stream == StreamExtracts && e.Type == TypeEventsExtracted }

// DecodeExtraction decodes the EventsExtracted payload of e. It returns no extracts if that payload was erased.
func DecodeExtraction(e *Event) ([]Extract, error) {
	if e.Erased {
		return nil, nil
	}
	var body EventsExtracted
	if err := json.Unmarshal(e.Data, &body); err != nil {
		return nil, fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
	}
	return body.Extracts, nil
}

// SplitExtracts splits extracts into batches that each fit in one EventsExtracted.
func SplitExtracts(all []Extract) iter.Seq[[]Extract] {
	return func(yield func([]Extract) bool) {
		var from, size int
		for i := range all {
			size += all[i].Bytes()
			if size < extractBytes && i < len(all)-1 {
				continue
			}
			if !yield(all[from : i+1]) {
				return
			}
			from = i + 1
			size = 0
		}
	}
}

const (
	// extractBytes is the target size of a batch of extracts. The batch's last extract may exceed it.
	extractBytes = 256 << 10
	// extractOverhead is the approximate encoded size of an extract without its data and metadata.
	extractOverhead = 24
)

// Bytes returns the approximate encoded size of the extract.
func (x *Extract) Bytes() int {
	size := extractOverhead + len(x.Type) + len(x.Data) + len(x.Meta)
	for _, name := range slices.Concat(x.AbsentData, x.AbsentMeta) {
		size += len(name)
	}
	for i := range x.OtherForms {
		size += x.OtherForms[i].Bytes()
	}
	return size
}

package fold

import (
	"bytes"
	"encoding/binary"
	"slices"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
)

// An extract holds the fields of a deleted event that projections read. It outlives the payload, so that rows can be
// rebuilt with the same result. Package removal creates extracts, and this file stores and reads them.
//
// The value of an extract's record is
//
//	flags │ (length, type) │ (schema version) │ (length, details) │ size of the original data │ length, data │ metadata
//
// The flags say whether the fields in parentheses are present. Lengths and the size are uvarints. The details are a
// sequence of entries, each with a kind byte, a length and its content.

// extractVersionBytes is the size of the schema version, which is little-endian.
const extractVersionBytes = 4

// Flags in the first byte of an extract's index record.
const (
	extractOfRow     = 1 << iota // the extract also applies to projections keyed by stream
	extractRenamed               // the record includes the new name of a renamed event type
	extractVersioned             // the record includes the schema version of the data
	extractDescribed             // see event.Extract.Described
	extractDetailed              // the record includes details
)

// Kinds of the details of an extract.
const (
	detailAbsentData = iota + 1 // the name of a field
	detailAbsentMeta            // the name of a field
	detailOtherForm             // a nested record
	detailCorrection            // a uvarint
)

// extractKey returns the index key for the extract (the retained fields) of the deleted event at position. Extracts are
// stored under generation 0, which no projection uses.
func extractKey(position uint64) []byte {
	return binary.BigEndian.AppendUint64(Keys{}.Prefix(extractPrefix), position)
}

// ExtractPairs encodes extracts of deleted events as index records.
func ExtractPairs(all []event.Extract) []index.Pair {
	pairs := make([]index.Pair, len(all))
	for i := range all {
		pairs[i] = index.Pair{Key: extractKey(all[i].Position), Value: encodeExtract(&all[i])}
	}
	return pairs
}

func encodeExtract(x *event.Extract) []byte {
	value := []byte{0}
	if x.OfRow {
		value[0] |= extractOfRow
	}
	if x.Described {
		value[0] |= extractDescribed
	}
	if x.Type != "" {
		value[0] |= extractRenamed
		value = appendPart(value, []byte(x.Type))
	}
	if x.Schema > 0 {
		value[0] |= extractVersioned
		value = binary.LittleEndian.AppendUint32(value, x.Schema)
	}
	if details := encodeDetails(x); len(details) > 0 {
		value[0] |= extractDetailed
		value = appendPart(value, details)
	}
	value = binary.AppendUvarint(value, uint64(x.Size))
	value = appendPart(value, x.Data)
	return append(value, x.Meta...)
}

func encodeDetails(x *event.Extract) (details []byte) {
	for _, name := range x.AbsentData {
		details = appendPart(append(details, detailAbsentData), []byte(name))
	}
	for _, name := range x.AbsentMeta {
		details = appendPart(append(details, detailAbsentMeta), []byte(name))
	}
	for i := range x.OtherForms {
		details = appendPart(append(details, detailOtherForm), encodeExtract(&x.OtherForms[i]))
	}
	if x.Correction > 0 {
		details = appendPart(append(details, detailCorrection), binary.AppendUvarint(nil, uint64(x.Correction)))
	}
	return details
}

// ExtractSize returns the stored size of the extract of the deleted event at position, or 0 if it has none.
func ExtractSize(rows Source, position uint64) (int, error) {
	value, _, err := rows.Row(extractKey(position))
	return len(value), err
}

// IsCurrentExtract reports whether x is the stored extract of its event. A later extraction may have replaced it.
func IsCurrentExtract(rows Source, x event.Extract) (bool, error) {
	p := ExtractPairs([]event.Extract{x})[0]
	stored, _, err := rows.Row(p.Key)
	return bytes.Equal(stored, p.Value), err
}

// HideExtracts clears the payload of an '$extracts' event if it contains data from an erased event. The leader soon
// rewrites the unaffected extracts. Events of other streams are left unchanged.
func HideExtracts(e *event.Event, erasures *removed.Erasures) {
	if e.Stream != event.StreamExtracts || e.Erased || erasures == nil {
		return
	}
	all, err := event.DecodeExtraction(e)
	if err != nil || slices.ContainsFunc(all, func(x event.Extract) bool { return erasures.Erased(x.Position) }) {
		e.Erased = true
		e.Data = []byte("null")
		e.Meta = nil
	}
}

// WithExtract returns e if its payload is available. Otherwise it returns a copy whose payload is the event's extract
// (its retained fields), read from rows. If no extract applies to g, the copy is marked as erased and affects no row.
func WithExtract(rows Source, deletions *removed.Deletions, g *projection.Generation, e *event.Event) (*event.Event, error) {
	if rows == nil || e.ErasedCopy {
		return e, nil
	}
	gone := e.Erased || deletions.IsWipeable(e.Position)
	if !gone {
		return e, nil
	}

	value, _, err := rows.Row(extractKey(e.Position))
	if err != nil {
		return nil, err
	}
	if value == nil && deletions.IsWipeable(e.Position) && AppliesWithoutExtract(g, e.Type) {
		return g.FromExtract(e, &event.Extract{Described: true, Schema: e.Schema}), nil
	}
	if value == nil {
		return g.FromExtract(e, nil), nil
	}
	x, ok := decodeExtract(value)
	if !ok {
		return nil, &index.CorruptError{Key: extractKey(e.Position), Reason: "malformed extract"}
	}
	return g.FromExtract(e, &x), nil
}

// decodeExtract decodes the value of an extract's record.
func decodeExtract(value []byte) (x event.Extract, ok bool) {
	if len(value) == 0 {
		return x, false
	}
	flags := value[0]
	rest := value[1:]
	x.OfRow = flags&extractOfRow != 0
	x.Described = flags&extractDescribed != 0
	if flags&extractRenamed != 0 {
		var name []byte
		if name, rest, ok = cutPart(rest); !ok {
			return x, false
		}
		x.Type = string(name)
	}
	if flags&extractVersioned != 0 {
		if len(rest) < extractVersionBytes {
			return x, false
		}
		x.Schema = binary.LittleEndian.Uint32(rest)
		rest = rest[extractVersionBytes:]
	}
	if flags&extractDetailed != 0 {
		var details []byte
		if details, rest, ok = cutPart(rest); !ok || !decodeDetails(details, &x) {
			return x, false
		}
	}

	size, n := binary.Uvarint(rest)
	x.Size = int(size)
	x.Data, x.Meta, ok = cutPart(rest[max(n, 0):])
	return x, ok && n > 0
}

func decodeDetails(details []byte, x *event.Extract) (ok bool) {
	for len(details) > 0 {
		kind := details[0]
		var part []byte
		if part, details, ok = cutPart(details[1:]); !ok {
			return false
		}
		switch kind {
		case detailAbsentData:
			x.AbsentData = append(x.AbsentData, string(part))
		case detailAbsentMeta:
			x.AbsentMeta = append(x.AbsentMeta, string(part))
		case detailOtherForm:
			form, ok := decodeExtract(part)
			if !ok {
				return false
			}
			x.OtherForms = append(x.OtherForms, form)
		case detailCorrection:
			ordinal, n := binary.Uvarint(part)
			if n <= 0 {
				return false
			}
			x.Correction = uint32(ordinal)
		default:
			return false
		}
	}
	return true
}

func appendPart(b, part []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(part))), part...)
}

// cutPart splits a uvarint-length-prefixed byte string off the front of b.
func cutPart(b []byte) (part, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	return b[n : n+int(size)], b[n+int(size):], true
}

// ChangesNoRow reports whether g has no rule for an event type. g then needs no data from deleted events of that type.
func ChangesNoRow(g *projection.Generation, typ string) bool {
	folds, _ := g.Concerns(typ)
	return !folds && g.Version >= event.ClusterVersionStranded
}

// AppliesWithoutExtract reports whether a wiped event of a type changes the rows of g even if it has no extract.
func AppliesWithoutExtract(g *projection.Generation, typ string) bool {
	return !ChangesNoRow(g, typ) && g.NeedsNoExtract(typ)
}

// DroppedExtracts returns the index changes that delete the extracts of erased events, if e permits wiping those
// erasures. r must already include e.
func DroppedExtracts(r removed.Removals, e *event.Event) (pairs []index.Pair) {
	if e.Stream != event.StreamErasures || e.Type != event.TypeErasuresReleased || r.Deletions == nil {
		return nil
	}
	for _, position := range r.Erasures.LastPermittedPayloads() {
		if r.Deletions.Deleted(position) {
			pairs = append(pairs, index.Pair{Key: extractKey(position)})
		}
	}
	return pairs
}

// UncoveredProjection returns the name of a projection that includes the deleted event e but cannot be rebuilt from e's extract,
// or "" if there is none.
//
// then is the catalog to check, and later is the catalog for which the extract was written. e needs no payload. ended
// means that e's stream, and with it the stream's rows, was fully deleted.
func UncoveredProjection(then, later *projection.Catalog, e *event.Event, ended bool) string {
	for _, g := range then.Generations() {
		if !dependsOn(then, g, e, ended) {
			continue
		}
		coversEvent := func(candidate *projection.Generation) bool {
			convertsAlike := candidate.Receives(e.Type) == g.Receives(e.Type) && candidate.CorrectionFor(e) == g.CorrectionFor(e)
			seesSameForm := !candidate.Unseen.Has(e.Position) && convertsAlike
			if candidate.Name != g.Name || !seesSameForm {
				return false
			}
			return candidate.ID == g.ID || candidate.Definition().SameFold(g.Definition())
		}
		if !slices.ContainsFunc(later.Generations(), coversEvent) {
			return g.Name
		}
	}
	return ""
}

// ProjectionNeedingMore is like UncoveredProjection for an extract x whose catalog is unknown. x is nil if e has no extract.
func ProjectionNeedingMore(c *projection.Catalog, e *event.Event, x *event.Extract, ended bool) string {
	for _, g := range c.Generations() {
		if !dependsOn(c, g, e, ended) || x == nil && AppliesWithoutExtract(g, e.Type) {
			continue
		}
		fromExtract := g.FromExtract(e, x)
		if fromExtract.Erased {
			return g.Name
		}
		if _, err := c.Upcast(g, fromExtract); err != nil {
			return g.Name
		}
	}
	return ""
}

// dependsOn reports whether the rows of g may reflect the deleted event e. ended is as for UncoveredProjection.
func dependsOn(c *projection.Catalog, g *projection.Generation, e *event.Event, ended bool) bool {
	rowEnded := g.ByStream() && ended
	included := g.Matches(e) && !g.Unseen.Has(e.Position) && !rowEnded
	hasNoRule := ChangesNoRow(g, e.Type) && c.Types().Current(e.Type) == e.Type
	return included && !hasNoRule
}

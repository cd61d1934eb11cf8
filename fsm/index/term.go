package index

import "cairn/internal/uuidtext"

// kind identifies the event field that an index term refers to. Its values are stored in keys on disk.
type kind byte

const (
	kindStream   kind = 1
	kindCategory kind = 2
	kindType     kind = 3 // types of system events are not indexed, so queries do not match them
	kindTag      kind = 4 // tags of system events are not indexed
	// kindSystem has a single term, the empty string, which lists all events of system ('$') streams. These are few and
	// positions have no gaps, so the set of all other events needs no postings of its own.
	kindSystem kind = 8
	// kindHistory also has only the empty term, which lists the events that are marked as history.
	kindHistory kind = 15
	// Kinds 5 to 7 and 9 to 14 are reserved for event.Attributes.
)

func (k kind) isAttribute() bool { return k > kindTag && k != kindSystem && k < kindHistory }

// packedUUID is a flag in a term's kind byte. It indicates that the value is a canonical lower-case UUID, stored as 16
// bytes instead of 36 characters.
const packedUUID = 0x40

// appendTerm appends the encoding of an index term: its kind byte followed by its text. Distinct terms have distinct
// encodings.
func appendTerm(dst []byte, k kind, text string) []byte {
	if k.isAttribute() {
		if u, ok := uuidtext.Parse(text); ok {
			return append(append(dst, byte(k)|packedUUID), u[:]...)
		}
	}
	return append(append(dst, byte(k)), text...)
}

package fold

import (
	"encoding/binary"

	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// Key layout of projection records in the index. gen is projection.Generation.Origin. All positions are
// 8 bytes, big-endian. A row key is prefixed with its uvarint length if another field follows it. (key) is present only
// if Keys.Parted is set.
//
//	row      gen │ 'r' │ key                        projection.Row
//	kept     gen │ 'k' │ len, key │ ^position       snapshot of the projection.Row at that position, newest first.
//	                                                A snapshot with no events marks the row's deletion
//	event    gen │ 'e' │ len, key │ position        empty: the event was applied to the row.
//	                                                Omitted for rows keyed by stream, whose events are already indexed
//	failure  gen │ 'f' │ position │ (key)           len, key, reason: the event failed. key is empty if it could not be computed
//	unkeyed  gen │ 'n'                              number of failures without a key; at most maxUnkeyed are stored
//	birth    gen │ 'b' │ position │ (key)           key of the row that the event created. Since cluster version 3
//	births   gen │ 'b'                              empty: every row has a birth record
//	ended    gen │ 'x' │ position │ key             the event deleted the row; the value is the position that created it
//	extract  0   │ 'd' │ position                   the fields of a deleted event that projections read (extracts.go)
//	cursor   gen │ 'c'                              position up to which the generation is folded.
//	                                                Not updated after Apply has taken the generation over
//	refolded gen │ 'g'                              ID of the last generation whose Refold is complete. Since cluster version 8
//	entry    gen │ 'i' │ index │ sort keys │ key    length of key: the row's place in a secondary index. Since cluster version 9
const (
	rowPrefix      = 'r'
	KeptPrefix     = 'k'
	eventPrefix    = 'e'
	failurePrefix  = 'f'
	unkeyedPrefix  = 'n'
	birthPrefix    = 'b'
	endedPrefix    = 'x'
	cursorPrefix   = 'c'
	extractPrefix  = 'd'
	refoldedPrefix = 'g'
	entryPrefix    = 'i'
)

// prefixSize is the length of the generation and the kind, with which every key begins.
const prefixSize = 9

// Keys builds the keys of one generation's records.
type Keys struct {
	Generation uint64 // see projection.Generation.Origin
	Parted     bool   // one event may update several rows, so birth and failure keys include the row key
}

// KeysOf returns the Keys of a generation.
func KeysOf(g *projection.Generation) Keys { return Keys{g.Origin(), g.Parted()} }

// Prefix returns the prefix of all records of one kind, such as rowPrefix.
func (k Keys) Prefix(kind byte) []byte {
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, 64), k.Generation), kind)
}

// All returns the prefix of all records of the generation.
func (k Keys) All() []byte { return binary.BigEndian.AppendUint64(nil, k.Generation) }

// Row returns the index key of a row's current state.
func (k Keys) Row(key string) []byte { return append(k.Prefix(rowPrefix), key...) }

// rowRecord returns the record of a row. That of a deleted row is deleted, so that lists need not skip it.
func (k Keys) rowRecord(key string, row *projection.Row) index.Pair {
	if !Exists(row) {
		return index.Pair{Key: k.Row(key)}
	}
	return index.Pair{Key: k.Row(key), Value: row.Encode(nil)}
}

func (k Keys) unkeyed() []byte { return k.Prefix(unkeyedPrefix) }

// Cursor returns the index key of the last position that the generation has processed.
func (k Keys) Cursor() []byte { return k.Prefix(cursorPrefix) }

// Failure returns the index key that records a failure to apply the event at position. key is "" if the row is unknown.
func (k Keys) Failure(position uint64, key string) []byte {
	return k.byPosition(failurePrefix, position, key)
}

// byPosition returns the index key of a row creation or failure record. These records sort by event position.
func (k Keys) byPosition(kind byte, position uint64, key string) []byte {
	b := binary.BigEndian.AppendUint64(k.Prefix(kind), position)
	if k.Parted {
		b = append(b, key...)
	}
	return b
}

// Births returns the prefix of all row creation (birth) records. A record with exactly this key indicates that every
// row has one.
func (k Keys) Births() []byte { return k.Prefix(birthPrefix) }

// Birth returns the index key that records that the event at position created a row.
func (k Keys) Birth(position uint64, key string) []byte {
	return k.byPosition(birthPrefix, position, key)
}

// OfRow returns the key prefix of a row's snapshots (KeptPrefix) or events (eventPrefix).
func (k Keys) OfRow(kind byte, key string) []byte {
	b := binary.AppendUvarint(k.Prefix(kind), uint64(len(key)))
	return append(b, key...)
}

// Kept returns the index key of a row's snapshot at position. Newer snapshots sort first.
func (k Keys) Kept(key string, position uint64) []byte {
	return binary.BigEndian.AppendUint64(k.OfRow(KeptPrefix, key), ^position)
}

// Event returns the index key that records that the event at position was applied to a row.
func (k Keys) Event(key string, position uint64) []byte {
	return binary.BigEndian.AppendUint64(k.OfRow(eventPrefix, key), position)
}

// EndedFrom returns the start key for scanning the rows deleted at or after position.
func (k Keys) EndedFrom(position uint64) []byte {
	return binary.BigEndian.AppendUint64(k.Prefix(endedPrefix), position)
}

// ended returns the record for a row that was created at begun and deleted at position.
func (k Keys) ended(key string, position, begun uint64) index.Pair {
	return index.Pair{Key: append(k.EndedFrom(position), key...), Value: encodeCursor(begun)}
}

// decodeEnded decodes the record of a deleted row. It returns the row's key and the positions at which it was created
// and deleted.
func decodeEnded(p index.Pair) (key string, begun, position uint64, err error) {
	rest := p.Key[prefixSize:]
	begun, err = decodeCursor(p.Value)
	return string(rest[8:]), begun, positionAfterKind(p.Key), err
}

// failed returns the record of an event that could not be folded.
func (k Keys) failed(key string, position uint64, reason string) index.Pair {
	value := append(binary.AppendUvarint(nil, uint64(len(key))), key...)
	return index.Pair{Key: k.Failure(position, key), Value: append(value, reason...)}
}

// decodeFailed reads the value of a failure. key is "" if the event has no known row.
func decodeFailed(b []byte) (key, reason string, err error) {
	n, w := binary.Uvarint(b)
	if w <= 0 || n > uint64(len(b)-w) {
		return "", "", &index.CorruptError{Reason: "malformed failure of a projection"}
	}
	return string(b[w : w+int(n)]), string(b[w+int(n):]), nil
}

// positionAtEnd decodes the last 8 bytes of an eventPrefix or KeptPrefix key. For KeptPrefix, the result is the
// inverted position.
func positionAtEnd(key []byte) uint64 { return binary.BigEndian.Uint64(key[len(key)-8:]) }

// positionAfterKind decodes the position in the key of a failure, row creation or row deletion record.
func positionAfterKind(key []byte) uint64 { return binary.BigEndian.Uint64(key[prefixSize:]) }

// GenerationOf reads the generation at the beginning of a key.
func GenerationOf(key []byte) uint64 { return binary.BigEndian.Uint64(key) }

func encodeCursor(position uint64) []byte { return binary.AppendUvarint(nil, position) }

// decodeCursor reads the value of a cursor, or of another record that is one number. A missing record (nil) gives 0.
func decodeCursor(b []byte) (uint64, error) {
	if b == nil {
		return 0, nil
	}
	position, n := binary.Uvarint(b)
	if n != len(b) {
		return 0, &index.CorruptError{Reason: "malformed cursor of a projection"}
	}
	return position, nil
}

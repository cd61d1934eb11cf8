package eventlog

import (
	"encoding/binary"

	"cairn/event"
)

// Record: one event. It can be read and checked without the rest of its frame.
//
//	0          4           8          12
//	+----------+-----------+----------+--------+-------------+------+---------+
//	| header   | payload   | header   | header | payload CRC | salt | payload |
//	| length   | length    | CRC      |        |             |      |         |
//	| u32      | u32       | u32      |        | u32         | 16   |         |
//	+----------+-----------+----------+--------+-------------+------+---------+
//	Numbers are little-endian, checksums CRC-32C.
//	header: recordheader.go. Header CRC: over both lengths and the header.
//	payload: u32 length of data, data, meta. Payload CRC: over salt and payload.
//	The header holds the digest, SHA-256 over salt and payload.
const (
	leadSize       = 12 // size of the lead, a record's fixed prefix: two lengths and the header CRC
	saltSize       = 16
	digestSize     = 32
	recordOverhead = leadSize + checksumSize + saltSize // bytes per record in addition to the header and payload

	checksumSize   = 4 // size of a stored CRC
	dataLengthSize = 4 // size of the length with which a payload begins

	// Offsets within the lead.
	leadPayloadLengthAt = 4
	leadCRCAt           = 8

	// Size limits of the record format. Package event enforces much lower limits.
	maxHeader  = 1 << 20
	maxPayload = 1 << 26
)

// Record is an event as stored in a segment.
type Record struct {
	Header  []byte
	Salt    [16]byte
	Payload []byte // u32 data length, followed by the event's data and metadata
	Erased  bool   // if true, Salt and Payload are unset
}

// Event decodes the record and checks the digest.
func (r *Record) Event() (event.Event, error) {
	salted := make([]byte, 0, saltSize+len(r.Payload))
	salted = append(salted, r.Salt[:]...)
	salted = append(salted, r.Payload...)
	head := append(make([]byte, leadSize), r.Header...)

	var d decoder
	var e event.Event
	err := d.record(rawRecord{head: head, salted: salted}, &e)
	return e, err
}

// Digest returns the digest that the record's header carries.
func (r *Record) Digest() ([32]byte, error) {
	var d decoder
	if err := d.parse(r.Header); err != nil {
		return [32]byte{}, err
	}
	return [32]byte(d.digest()), nil
}

func appendPayload(dst, data, meta []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(data)))
	return append(append(dst, data...), meta...)
}

// splitPayload splits a payload into the event's data and metadata. Each result aliases b, or is nil if empty.
func splitPayload(b []byte) (data, meta []byte, err error) {
	if len(b) < dataLengthSize {
		return nil, nil, formatError("payload is truncated")
	}
	dataSize := binary.LittleEndian.Uint32(b)
	b = b[dataLengthSize:]
	if uint64(dataSize) > uint64(len(b)) {
		return nil, nil, formatError("data length exceeds the payload")
	}
	if dataSize > 0 {
		data = b[:dataSize:dataSize]
	}
	if int(dataSize) < len(b) {
		meta = b[dataSize:len(b):len(b)]
	}
	return data, meta, nil
}

// appendRecord appends e's record to dst and returns its Merkle leaf.
func appendRecord(dst []byte, e *event.Event, salt [16]byte) (record []byte, leaf [32]byte, err error) {
	start := len(dst)
	payloadSize := dataLengthSize + uint64(len(e.Data)) + uint64(len(e.Meta))
	if payloadSize > maxPayload {
		return dst, leaf, formatError("payload is too large")
	}
	dst = append(dst, make([]byte, leadSize)...)
	dst, digestAt := appendHeader(dst, e)
	headerEnd := len(dst)
	headerSize := headerEnd - start - leadSize
	if headerSize > maxHeader {
		return dst[:start], leaf, formatError("header is too large")
	}
	dst = append(dst, 0, 0, 0, 0) // room for the payload CRC
	dst = append(dst, salt[:]...)
	dst = appendPayload(dst, e.Data, e.Meta)

	salted := dst[headerEnd+checksumSize:]
	binary.LittleEndian.PutUint32(dst[headerEnd:], crc(0, salted))
	digest := sum256(salted)
	copy(dst[digestAt:], digest[:])
	// The byte before the header is still zero, so it serves as the Merkle leaf prefix without a copy.
	leaf = sum256(dst[start+leadSize-1 : headerEnd])
	binary.LittleEndian.PutUint32(dst[start:], uint32(headerSize))
	binary.LittleEndian.PutUint32(dst[start+leadPayloadLengthAt:], uint32(payloadSize))
	binary.LittleEndian.PutUint32(dst[start+leadCRCAt:], headCRC(dst[start:headerEnd]))
	return dst, leaf, nil
}

// appendWiped appends a record whose salt and payload are zeros. payload is the original payload length.
func appendWiped(dst, header []byte, payload int) []byte {
	start := len(dst)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(header)))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(payload))
	dst = append(dst, 0, 0, 0, 0) // room for the header CRC
	dst = append(dst, header...)
	binary.LittleEndian.PutUint32(dst[start+leadCRCAt:], headCRC(dst[start:]))
	salted := make([]byte, saltSize+payload)
	dst = binary.LittleEndian.AppendUint32(dst, crc(0, salted))
	return append(dst, salted...)
}

// rawRecord is a record whose CRCs match. It shares the memory of the buffer it was read into.
type rawRecord struct {
	head   []byte // the record's 12-byte prefix and its header
	salted []byte // salt and payload
	torn   bool   // an erasure is overwriting the salt and payload, so they may hold arbitrary bytes
	packed bool   // read from a compressed file, so a block CRC also covered the payload
}

func (r *rawRecord) header() []byte  { return r.head[leadSize:] }
func (r *rawRecord) payload() []byte { return r.salted[saltSize:] }

// recordSizes decodes a record's 12-byte prefix. It returns the size of the prefix plus header, and the size of the
// whole record. It does not verify the CRC.
func recordSizes(lead []byte) (head, record int, err error) {
	if len(lead) < leadSize {
		return 0, 0, formatError("record is truncated")
	}
	header := binary.LittleEndian.Uint32(lead)
	payload := binary.LittleEndian.Uint32(lead[leadPayloadLengthAt:])
	if header > maxHeader || payload > maxPayload || payload < dataLengthSize {
		return 0, 0, formatError("record lengths are invalid")
	}
	return leadSize + int(header), recordOverhead + int(header) + int(payload), nil
}

// decodeRecord decodes the record at the start of b and verifies its CRCs. An erased payload may fail its CRC, because
// it may be partially overwritten.
func decodeRecord(b []byte, erased Erased) (rawRecord, error) {
	head, recordSize, err := checkHead(b)
	if err != nil {
		return rawRecord{}, err
	}
	if len(b) < recordSize {
		return rawRecord{}, formatError("record is truncated")
	}
	headSize := len(head)
	salted := b[headSize+checksumSize : recordSize : recordSize]
	if binary.LittleEndian.Uint32(b[headSize:]) != crc(0, salted) {
		if p, err := peekHeader(head[leadSize:]); err != nil || !erased.includes(p.position) {
			return rawRecord{}, formatError("CRC of the payload does not match")
		}
		return rawRecord{head: head, salted: salted, torn: true}, nil
	}
	return rawRecord{head: head, salted: salted}, nil
}

// record decodes r into e and checks the digest. Data and Meta share r's memory.
func (d *decoder) record(r rawRecord, e *event.Event) error {
	if err := d.event(r.header(), e); err != nil {
		return err
	}
	wiped, err := d.checkDigest(r)
	if err != nil {
		return err
	}
	e.Erased = e.ErasedCopy
	if wiped {
		stripPayload(e)
		return nil
	}
	e.Data, e.Meta, err = splitPayload(r.payload())
	return err
}

// headerStart has the first four fields of a record's header.
type headerStart struct {
	position, version uint64
	time              int64
	stream            []byte // shares the header's memory
}

// peekHeader reads the first four fields of a header.
func peekHeader(header []byte) (start headerStart, err error) {
	const timeFieldSize = 1 + 8 // the field's key and an i64
	errMissing := formatError("header: position, version, time or stream is missing")
	var n int
	start.position, n = field(header, fieldPosition, wireVarint)
	if n == 0 || start.position == 0 {
		return headerStart{}, errMissing
	}
	header = header[n:]
	start.version, n = field(header, fieldVersion, wireVarint)
	if n == 0 {
		return headerStart{}, errMissing
	}
	header = header[n:]
	if len(header) < timeFieldSize || header[0] != fieldTime<<3|wireFixed64 {
		return headerStart{}, errMissing
	}
	start.time = int64(binary.LittleEndian.Uint64(header[1:]))
	header = header[timeFieldSize:]
	size, n := field(header, fieldStream, wireBytes)
	if n == 0 || size > uint64(len(header)-n) {
		return headerStart{}, errMissing
	}
	start.stream = header[n : n+int(size)]
	return start, nil
}

// field reads the varint after the key with the given number and wire type at the beginning of b; n
// is 0 if b begins with another key.
func field(b []byte, number, wire byte) (v uint64, n int) {
	if len(b) == 0 || b[0] != number<<3|wire {
		return 0, 0
	}
	v, n = uvarint(b[1:])
	if n == 0 {
		return 0, 0
	}
	return v, 1 + n
}

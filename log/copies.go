package eventlog

import (
	"bytes"
	"encoding/binary"
)

// This file supports erasing copies of this log's events in other logs, such as the log it was restored from.

// Header returns the record header of the event at position. The header includes the timestamp and a salted digest of
// the payload, so equal headers in two logs identify the same event, even after erasure.
func (l *Log) Header(position uint64) ([]byte, error) {
	header, _, _, err := l.readHead(position)
	return header, err
}

// WipeCopy zeroes the payloads for which erased returns true in b, an in-memory segment or Excerpt. It returns the
// number of payloads that were not already zero. On corruption it returns a *CorruptError, having processed the
// preceding frames.
func WipeCopy(path string, b []byte, sealed bool, erased func(position uint64, header []byte) bool) (wiped int, err error) {
	h, err := decodeSegmentHeader(b)
	if err != nil {
		return 0, corrupt(path, 0, err)
	}
	read := &file{File: readOnly{r: bytes.NewReader(b)}, path: path, size: int64(len(b)), header: h}
	limit := read.size
	if sealed {
		t, err := read.trailer()
		if err != nil {
			return 0, err
		}
		limit = t.footer
	}
	k := read.frames(limit)
	defer k.release()
	for k.off < k.limit {
		if k.left == 0 {
			if err := k.enter(); err != nil {
				return wiped, err
			}
		}
		at := k.off
		r, err := k.record()
		if err != nil {
			return wiped, err
		}
		p, err := peekHeader(r.header())
		if err != nil {
			return wiped, corrupt(path, at, err)
		}
		if isZero(r.salted) || !erased(p.position, r.header()) {
			continue
		}
		payload := b[at+int64(len(r.head)) : k.off]
		clear(payload)
		binary.LittleEndian.PutUint32(payload, crc(0, payload[4:]))
		wiped++
	}
	return wiped, nil
}

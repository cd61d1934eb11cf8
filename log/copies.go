package eventlog

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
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
	source := &file{File: readOnly{r: bytes.NewReader(b)}, path: path, size: int64(len(b)), header: h}
	limit := source.size
	if sealed {
		t, err := source.trailer()
		if err != nil {
			return 0, err
		}
		limit = t.footer
	}
	reader := source.frames(limit)
	defer reader.release()
	for reader.off < reader.limit {
		if reader.left == 0 {
			if err := reader.enter(); err != nil {
				return wiped, err
			}
		}
		offset := reader.off
		record, err := reader.record()
		if err != nil {
			return wiped, err
		}
		peeked, err := peekHeader(record.header())
		if err != nil {
			return wiped, corrupt(path, offset, err)
		}
		if isZero(record.salted) || !erased(peeked.position, record.header()) {
			continue
		}
		payload := b[offset+int64(len(record.head)) : reader.off]
		clear(payload)
		binary.LittleEndian.PutUint32(payload, crc(0, payload[crc32.Size:]))
		wiped++
	}
	return wiped, nil
}

package eventlog

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
)

// DESIGN.md lists the bytes that each checksum covers.

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func crc(sum uint32, b []byte) uint32 { return crc32.Update(sum, castagnoli, b) }

func sum256(b []byte) [32]byte { return sha256.Sum256(b) }

// headCRC returns the CRC of a record's two length fields and its header. head holds the record's fixed-size prefix
// (the lead) followed by the header.
func headCRC(head []byte) uint32 { return crc(crc(0, head[:8]), head[leadSize:]) }

// checkHead verifies the header CRC of the record at the start of b. It returns the record's bytes through the end of
// the header, and the size of the whole record.
func checkHead(b []byte) (head []byte, record int, err error) {
	n, record, err := recordSizes(b)
	if err != nil {
		return nil, 0, err
	}
	if len(b) < n {
		return nil, 0, formatError("record is truncated")
	}
	head = b[:n:n]
	if binary.LittleEndian.Uint32(head[8:]) != headCRC(head) {
		return nil, 0, formatError("CRC of the record's header does not match")
	}
	return head, record, nil
}

// checkDigest verifies r's payload against the digest in the most recently parsed header, and reports whether the
// payload was wiped (zeroed by an erasure). The check takes a quarter of a scan's time, but ensures that reads do not
// return corrupt data.
//
// Forward scans and point reads of packed files skip the digest. Pack verified it, and since then two CRCs protect the
// payload: one over the compressed bytes and one over the decompressed bytes. Corruption that escapes the first alters
// additional bytes for the second to detect.
func (d *decoder) checkDigest(r rawRecord) (wiped bool, err error) {
	if r.torn {
		return true, nil
	}
	if r.packed {
		return isZero(r.salted), nil
	}
	if sum := sum256(r.salted); bytes.Equal(sum[:], d.digest()) {
		return false, nil
	}
	if isZero(r.salted) {
		return true, nil
	}
	return false, formatError("payload does not match its digest")
}

// frameCRC returns a frame's CRC by extending records, the CRC of its record headers, with the frame header b.
func frameCRC(records uint32, b []byte) uint32 {
	return crc(crc(records, b[:4]), b[8:frameHeaderSize])
}

// Package jsonsum checksums a node's JSON files. Their last member holds the CRC-32C of all bytes before its comma:
//
//	{"held":2,"~sum":{"crc32c":"9d2e41f0"}}
//
// Without it, a wrong digit in met.json would make a healthy peer give up its vote. Earlier releases ignore the member,
// and may not write it. Its value is an object because 0.5 decodes every member of met.json as a peer.
package jsonsum

import (
	"bytes"
	"fmt"
	"hash/crc32"
)

const (
	// Key is the name of the member with the checksum.
	Key       = "~sum"
	sumPrefix = `,"` + Key + `":{"crc32c":"`
)

// maxCorrected limits the size of a file in which Check tries each bit, which takes quadratic time.
const maxCorrected = 4 << 10

func sumMember(body []byte) []byte {
	return fmt.Appendf(nil, "%s%08x\"}}\n", sumPrefix, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
}

// Add returns the contents of the file for a compact JSON value. Only an object with members gets a checksum.
func Add(value []byte) []byte {
	if !bytes.HasPrefix(value, []byte(`{"`)) {
		return value
	}
	body := bytes.Clone(value[:len(value)-1])
	return append(body, sumMember(body)...)
}

// Check returns the contents of a file without its checksum, or nil if it has one that does not match. It corrects one
// flipped bit in a small file, so that a setting such as a held upgrade survives. It overwrites file.
func Check(file []byte) []byte {
	end := max(0, len(file)-len(sumMember(nil)))
	matches := func() bool { return bytes.Equal(file[end:], sumMember(file[:end])) }
	intact := matches()
	for bit := 0; !intact && len(file) <= maxCorrected && bit < 8*len(file); bit++ {
		file[bit/8] ^= 1 << (bit % 8)
		if intact = matches(); !intact {
			file[bit/8] ^= 1 << (bit % 8)
		}
	}
	switch {
	case intact:
		return append(file[:end], "}\n"...)
	case bytes.Contains(file, []byte(sumPrefix)):
		return nil
	}
	return file
}

package datadir

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
)

// The notes, runs.json and met.json end with a member that holds the CRC-32C of all bytes before its comma:
//
//	{"held":2,"~sum":{"crc32c":"9d2e41f0"}}
//
// Without it, a wrong digit in met.json would make a healthy peer give up its vote. Releases up to 0.5 ignore the member
// and do not write it. Its value is an object because they decode every member of met.json as a peer.
const (
	sumKey    = "~sum"
	sumPrefix = `,"` + sumKey + `":{"crc32c":"`
)

// maxCorrected limits the size of a file in which checkSum tries each bit, which takes quadratic time.
const maxCorrected = 4 << 10

func sumMember(body []byte) []byte {
	return fmt.Appendf(nil, "%s%08x\"}}\n", sumPrefix, crc32.Checksum(body, castagnoli))
}

// addSum returns the contents of the file for a compact JSON value. Only an object with members gets a checksum.
func addSum(value []byte) []byte {
	if !bytes.HasPrefix(value, []byte(`{"`)) {
		return append(value, '\n')
	}
	body := value[:len(value)-1]
	return append(body, sumMember(body)...)
}

// checkSum returns the contents of a file without its checksum, or nil if it has one that does not match. It corrects one
// flipped bit in a small file, so that a setting such as a held upgrade survives. It overwrites file.
func checkSum(file []byte) []byte {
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

// RepairNotes corrects the files with a checksum that have one flipped bit, deletes those with greater damage, and reports both.
// Reads treat a corrupt file in the same way, so a write that fails on a full disk is only reported.
func (d *Dir) RepairNotes(report func(name, cause string)) {
	for _, name := range []string{runsFile, metFile, upgradeFile, archiveFile, signerFile} {
		path := d.fs.PathJoin(d.path, name)
		file, err := readFile(d.fs, path, maxNote)
		if err != nil {
			continue // the files are optional, and Open has read those that exist
		}
		var cause string
		switch value := bytes.TrimSpace(checkSum(bytes.Clone(file))); {
		case !json.Valid(value):
			cause, err = "the contents are corrupt and were discarded", d.fs.Remove(path)
		case bytes.Equal(value, bytes.TrimSpace(file)), bytes.Equal(addSum(bytes.Clone(value)), file):
			continue // the file has no checksum, or a correct one
		default:
			cause, err = "a flipped bit", d.setNote(name, value)
		}
		if err != nil {
			cause += "; the file could not be changed: " + err.Error()
		}
		report(name, cause)
	}
}

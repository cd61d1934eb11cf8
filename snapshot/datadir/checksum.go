package datadir

import (
	"bytes"
	"encoding/json"

	"cairn/internal/jsonsum"
)

// RepairNotes corrects the files with a checksum that have one flipped bit, deletes those with greater damage, and reports both.
// Reads also correct a bit and never use a corrupt file, so a write that fails on a full disk is only reported.
func (d *Dir) RepairNotes(report func(name, cause string)) {
	for _, name := range []string{runsFile, metFile, upgradeFile, archiveFile, signerFile, "raft/keys.json", "raft/addresses.json", "raft/former.json"} {
		path := d.fs.PathJoin(d.path, name)
		file, err := readFile(d.fs, path, maxNote)
		if err != nil {
			continue // the files are optional, and their readers report other errors
		}
		var cause string
		switch value := bytes.TrimSpace(jsonsum.Check(bytes.Clone(file))); {
		case !json.Valid(value):
			cause, err = "the contents are corrupt and were discarded", d.fs.Remove(path)
		case bytes.Equal(value, bytes.TrimSpace(file)), bytes.Equal(jsonsum.Add(value), file):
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

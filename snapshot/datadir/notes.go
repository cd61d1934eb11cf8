package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
	"time"

	"cairn/internal/jsonsum"
	"cairn/internal/nodeid"
)

// Other packages store small JSON files, called notes, in the data directory. This package treats them as opaque,
// except for archive.json:
//
//	upgrade.json   the node's view of a cluster upgrade
//	signer.json    the node's key for signing Merkle tree heads, and what it has signed
//	archive.json   {"place":"s3://backups/orders"}: the archive location last used
const (
	upgradeFile = "upgrade.json"
	archiveFile = "archive.json"
	signerFile  = "signer.json"
	maxNote     = 16 << 20 // large because signer.json lists the key of every past and present server
)

// Upgrade returns the contents of upgrade.json, or nil if it is missing or corrupt.
func (d *Dir) Upgrade() []byte { return d.note(upgradeFile) }

// SetUpgrade durably replaces upgrade.json.
func (d *Dir) SetUpgrade(b []byte) error { return d.setNote(upgradeFile, b) }

// Signer returns the contents of signer.json, or nil if it is missing or corrupt.
func (d *Dir) Signer() []byte { return d.note(signerFile) }

// SetSigner durably replaces signer.json.
func (d *Dir) SetSigner(b []byte) error { return d.setNote(signerFile, b) }

// Archive records where a node archives its log. It contains no secrets.
type Archive struct {
	Place string `json:"place"` // an absolute directory path, or s3://BUCKET/PREFIX
	// Settings holds the object storage variables that the node used, such as AWS_ENDPOINT_URL, excluding credentials.
	Settings map[string]string `json:"settings,omitempty"`
	// An aborted upload to object storage can still complete later, even after a restart. Running is true until the
	// node shuts down cleanly. CutOff is then the last time that an upload was aborted.
	Running bool      `json:"running,omitzero"`
	CutOff  time.Time `json:"cut_off,omitzero"`
	// Claim is the serial number of the node's latest claim on the archive.
	Claim int64 `json:"claim,omitzero"`
	// SafeAt is the last recovery point that the node had announced when it renewed that claim, or else the time at which it
	// began to use this archive. It keeps a restart from hiding how far the archive is behind.
	SafeAt time.Time `json:"safe_at,omitzero"`
	// AheadOf is the ID of the node's log if the archive has events of that log which the node lacks.
	AheadOf string `json:"ahead_of,omitzero"`
	// AheadTo is the last position that the archive had then.
	AheadTo uint64 `json:"ahead_to,omitzero"`
}

// Archive returns the value last stored by SetArchive. Its Place is "" if there is none. 'cairn recover' searches that
// archive for events that this node lacks.
func (d *Dir) Archive() (a Archive) {
	if json.Unmarshal(d.note(archiveFile), &a) != nil {
		return Archive{}
	}
	return a
}

// ArchiveBeforeRejoin returns Running and CutOff for all the data that the node has moved aside, because the directories' names
// do not show which is the latest. It skips a note that the damage has made unreadable.
func (d *Dir) ArchiveBeforeRejoin() (combined Archive) {
	for _, dir := range d.rejoined() {
		var a Archive
		b, err := readFile(d.fs, d.fs.PathJoin(dir, archiveFile), maxNote)
		if err != nil || json.Unmarshal(jsonsum.Check(b), &a) != nil {
			continue
		}
		combined.Running = combined.Running || a.Running
		if a.CutOff.After(combined.CutOff) {
			combined.CutOff = a.CutOff
		}
	}
	return combined
}

// SetArchive durably records the archive location.
func (d *Dir) SetArchive(a Archive) error {
	if reflect.DeepEqual(d.Archive(), a) {
		return nil
	}
	b, err := json.Marshal(a)
	if err != nil {
		return fmt.Errorf("encode %s: %w", archiveFile, err)
	}
	return d.setNote(archiveFile, b)
}

// readNotes loads the notes, runs.json and met.json.
func (d *Dir) readNotes() (err error) {
	d.notes = map[string][]byte{}
	d.met.Store(&map[string]nodeid.Meeting{}) // Inspect returns the directory even if this fails
	for _, name := range []string{upgradeFile, archiveFile, signerFile} {
		if d.notes[name], err = d.readOptional(name, maxNote); err != nil {
			return err
		}
	}
	return d.readRuns()
}

// readOptional returns the contents of a file without its checksum, or nil if the file is missing or corrupt. A file that
// cannot be read is an error, because it may be intact and the node would otherwise replace it.
func (d *Dir) readOptional(name string, limit int64) ([]byte, error) {
	path := d.fs.PathJoin(d.path, name)
	b, err := readFile(d.fs, path, limit)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, &UnreadableError{File: path, Err: err}
	}
	return jsonsum.Check(b), nil
}

func (d *Dir) note(name string) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return bytes.Clone(d.notes[name])
}

func (d *Dir) setNote(name string, b []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.writeLocked(name, json.RawMessage(b)); err != nil {
		return err
	}
	d.notes[name] = bytes.Clone(b)
	return nil
}

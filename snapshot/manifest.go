package snapshot

import (
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// File describes a file, or a prefix of one, by its size and hash.
type File struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	Hash string `json:"hash"` // SHA-256 of the contents, hex
}

// Check validates the name, size and hash of a state file entry.
func (f File) Check() error {
	switch {
	case !isName(f.Name):
		return fmt.Errorf("state file: bad name %q", f.Name)
	case f.Size < 0 || f.Size > maxStreamSize:
		return fmt.Errorf("state file %s: bad size %d", f.Name, f.Size)
	case !isHash(f.Hash):
		return fmt.Errorf("state file %s: %q is not a hash", f.Name, f.Hash)
	}
	return nil
}

// Verify checks that the first f.Size bytes of the file at path match f.Hash.
func (f File) Verify(fs vfs.FS, path string) error {
	hash, err := hashPrefix(fs, path, f.Size, false)
	if err != nil {
		return err
	}
	if hash != f.Hash {
		return &CorruptError{f.Name, "it does not have the hash in the manifest"}
	}
	return nil
}

// Segment is a sealed segment of the event log.
type Segment struct {
	Name string `json:"name"`
	Base uint64 `json:"base"` // position of the first event
	Last uint64 `json:"last"` // position of the last event
	Size int64  `json:"size"`
	Hash string `json:"hash"` // hex hash from the segment footer; covers frame and record headers, but not payloads
}

// Manifest lists the contents of a snapshot: its Raft index and event position, the log segments up to that position,
// and a Pebble checkpoint of the state at that position.
type Manifest struct {
	LogID      string    `json:"log_id"`
	Version    uint32    `json:"cluster_version"` // highest cluster version whose formats the files may have
	Image      string    `json:"generation"`      // name of the gen-N directory on the node that holds the snapshot
	Index      uint64    `json:"index"`           // Raft index of the last command in the snapshot
	Position   uint64    `json:"position"`        // position of the last event in the snapshot
	Segments   []Segment `json:"segments"`        // sealed segments in ascending order, without gaps
	Active     File      `json:"active"`          // prefix of the unsealed segment; Name is "" if Segments reach Position
	State      string    `json:"state"`           // directory in which the checkpoint was created; see StateName
	StateFiles []File    `json:"state_files"`
}

const (
	manifestFormat = 1
	// MaxManifest bounds an encoded manifest, in bytes.
	MaxManifest = 64 << 20

	checkpointPrefix = "checkpoint-"
	maxName          = 255
	maxStreamSize    = 1 << 60
)

// StateName returns the name of the image subdirectory in which the state machine creates the Pebble checkpoint for a
// Raft index, before it writes the manifest.
func StateName(index uint64) string { return fmt.Sprintf("%s%d", checkpointPrefix, index) }

// Check validates a manifest. File names from a manifest must not be used in paths until it has passed this check.
func (m *Manifest) Check() error {
	if err := m.checkDraft(); err != nil {
		return err
	}
	if m.Active.Name != "" && !isHash(m.Active.Hash) {
		return fmt.Errorf("active segment: %q is not a hash", m.Active.Hash)
	}
	seen := make(map[string]bool, len(m.StateFiles))
	for _, f := range m.StateFiles {
		if err := f.Check(); err != nil {
			return err
		}
		if seen[f.Name] {
			return fmt.Errorf("state file %s is listed twice", f.Name)
		}
		seen[f.Name] = true
	}
	if m.contentSize() > maxStreamSize {
		return fmt.Errorf("its files add up to more than %d bytes", int64(maxStreamSize))
	}
	return nil
}

// checkDraft validates a manifest as produced by the state machine, before the sink has added the active segment's hash
// and the state files.
func (m *Manifest) checkDraft() error {
	if imageNumber(m.Image) == 0 {
		return fmt.Errorf("bad image %q", m.Image)
	}
	if m.State != StateName(m.Index) {
		return fmt.Errorf("bad state folder %q", m.State)
	}
	var last uint64
	for i, s := range m.Segments {
		switch {
		case !isName(s.Name):
			return fmt.Errorf("segment: bad name %q", s.Name)
		case i > 0 && s.Base != last+1, s.Base == 0, s.Last < s.Base:
			return fmt.Errorf("segment %s: positions %d to %d after %d", s.Name, s.Base, s.Last, last)
		case s.Size <= 0 || s.Size > maxStreamSize:
			return fmt.Errorf("segment %s: bad size %d", s.Name, s.Size)
		case !isHash(s.Hash):
			return fmt.Errorf("segment %s: %q is not a hash", s.Name, s.Hash)
		}
		last = s.Last
	}
	return m.checkLogFiles(last)
}

// checkLogFiles checks that segment names are unique and that the segments reach m.Position. last is the last position
// in the sealed segments.
func (m *Manifest) checkLogFiles(last uint64) error {
	seen := make(map[string]bool, len(m.Segments)+1)
	for _, s := range m.Segments {
		if seen[s.Name] {
			return fmt.Errorf("segment %s is listed twice", s.Name)
		}
		seen[s.Name] = true
	}

	a := m.Active
	switch {
	case a.Name == "" && (a.Size != 0 || a.Hash != ""):
		return fmt.Errorf("active segment without a name")
	case a.Name == "" && m.Position != last:
		return fmt.Errorf("the segments end at position %d, the snapshot at %d", last, m.Position)
	case a.Name == "":
		return nil
	case !isName(a.Name) || seen[a.Name]:
		return fmt.Errorf("active segment: bad name %q", a.Name)
	case a.Size <= 0 || a.Size > maxStreamSize:
		return fmt.Errorf("active segment: bad size %d", a.Size)
	case m.Position <= last:
		return fmt.Errorf("active segment beyond position %d, where the snapshot ends", m.Position)
	}
	return nil
}

// contentSize returns the total size of all files, or more than maxStreamSize if the sum is too
// large.
func (m *Manifest) contentSize() int64 {
	total := m.Active.Size
	add := func(n int64) {
		if total <= maxStreamSize {
			total += n
		}
	}
	for _, s := range m.Segments {
		add(s.Size)
	}
	for _, f := range m.StateFiles {
		add(f.Size)
	}
	return total
}

// isName reports whether s is safe as one element of a path on any system that
// a snapshot may be sent to.
func isName(s string) bool {
	forbidden := func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '.' && r != '-' && r != '_'
	}
	return s != "" && len(s) <= maxName && s != "." && !strings.Contains(s, "..") &&
		!strings.HasSuffix(s, tmpSuffix) && !strings.ContainsFunc(s, forbidden)
}

// isHash reports whether s is a SHA-256 in lower-case hex.
func isHash(s string) bool { return len(s) == 64 && strings.Trim(s, "0123456789abcdef") == "" }

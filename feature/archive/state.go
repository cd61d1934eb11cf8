package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	eventlog "cairn/log"
	"cairn/snapshot"
)

// The archive stores a snapshot's state files so that a restore need not rebuild them. This is only an optimization: a
// restore that cannot use them replays the log.
//
//	LOG/state/MANIFEST                 one line with State as JSON, and one with the SHA-256 of that line; written last
//	LOG/state/index-<hash>.sst         a table without projection rows; it has no payload data, so it is kept while a state uses it
//	LOG/state/rows-<wiped>-<hash>.sst  any other file, with its own extension
//
// Rows are derived from payloads. <wiped> is State.Wiped, so any node can determine from the name which files an
// erasure must remove, regardless of which node uploaded them and whether a MANIFEST lists them.
const (
	stateDir      = "state/"
	stateManifest = stateDir + "MANIFEST"
	indexPrefix   = stateDir + "index-"
	rowsPrefix    = stateDir + "rows-"
	stateFormat   = 1
)

// State is the manifest of a snapshot's archived state files.
type State struct {
	Format   int    `json:"format"`
	Log      string `json:"log"`
	Index    uint64 `json:"index"`    // Raft index of the last entry in the snapshot
	Position uint64 `json:"position"` // position of the last event in the snapshot
	// Reach is the last position that the rows may reflect, because projections without guards can be ahead of
	// Position. The state is valid only for a log that contains that event. Leaf is the event's Merkle leaf hash, in
	// hexadecimal.
	Reach uint64 `json:"reach"`
	Leaf  string `json:"leaf"`
	// Wiped is the position up to which the data of all erasures and permitted deletions is absent from the state.
	Wiped uint64      `json:"wiped"`
	Time  time.Time   `json:"time"` // when the state was uploaded
	Files []StateFile `json:"files"`
}

// StateFile is a file of a state.
type StateFile struct {
	snapshot.File
	Rows bool `json:"rows,omitempty"` // the file may contain projection rows
}

// object returns the name under which a file is stored. Empty files are not stored.
func (s *State) object(f StateFile) string {
	if f.Rows {
		return fmt.Sprintf("%s%d-%s%s", rowsPrefix, s.Wiped, f.Hash, path.Ext(f.Name))
	}
	return indexPrefix + f.Hash + path.Ext(f.Name)
}

// Size returns the total size of the state's files in bytes.
func (s *State) Size() (size int64) {
	for _, f := range s.Files {
		size += f.Size
	}
	return size
}

// Encode returns the contents of MANIFEST.
func (s *State) Encode() ([]byte, error) {
	b, err := json.Marshal(s)
	return fmt.Appendf(nil, "%s\n%x\n", b, sha256.Sum256(b)), err
}

// LeafText returns the value of State.Leaf for an event's record header.
func LeafText(header []byte) string {
	leaf := eventlog.Leaf(header)
	return hex.EncodeToString(leaf[:])
}

// ErrState means that the state in an archive is damaged or incomplete, or has an unknown format.
var ErrState = errors.New("the archive's state can't be used")

// ErrStateDamaged wraps ErrState when the cause is corruption, rather than an erasure or a newer format.
var ErrStateDamaged = fmt.Errorf("%w", ErrState)

// readState returns the state in a directory, nil if there is none.
func readState(ctx context.Context, store Store, dir string) (*State, error) {
	b, err := store.Get(ctx, dir+"/"+stateManifest, 0, snapshot.MaxManifest)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	b, sum, _ := bytes.Cut(b, []byte("\n"))
	if string(sum) != fmt.Sprintf("%x\n", sha256.Sum256(b)) {
		return nil, fmt.Errorf("%w: %s is damaged", ErrStateDamaged, stateManifest)
	}
	s := new(State)
	if err := json.Unmarshal(b, s); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrState, stateManifest, err)
	}
	if s.Format != stateFormat {
		return nil, fmt.Errorf("%w: it has format %d, but this release supports only %d", ErrState, s.Format, stateFormat)
	}
	sizes, err := stateSizes(ctx, store, dir)
	if err != nil {
		return nil, err
	}
	for _, f := range s.Files {
		if err := f.Check(); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrState, err)
		}
		size := sizes[s.object(f)]
		mayBeErased := f.Rows && size <= 0 // dropRows deletes or empties such files
		if size != f.Size && !mayBeErased {
			return nil, fmt.Errorf("%w: its file %s is missing or cut off", ErrStateDamaged, s.object(f))
		}
		if size != f.Size {
			return nil, fmt.Errorf("%w: its file %s is missing, for example after an erasure", ErrState, f.Name)
		}
	}
	return s, nil
}

// stateSizes returns the sizes of the files in state/, by their names in the log's directory.
func stateSizes(ctx context.Context, store Store, dir string) (map[string]int64, error) {
	files, err := store.List(ctx, dir+"/"+stateDir)
	sizes := map[string]int64{}
	for _, f := range files {
		sizes[inLog(f)] = f.Size
	}
	return sizes, err
}

// State returns the archived state, or nil if there is none.
func (d *Dir) State() (*State, error) { return readState(d.ctx, d.store, d.dir) }

// ReadState returns the contents of a file of a state. The caller compares them with the file's hash.
func (d *Dir) ReadState(s *State, f StateFile) *io.SectionReader {
	return io.NewSectionReader(newReader(d.ctx, d.store, File{Name: d.dir + "/" + s.object(f), Size: f.Size}), 0, f.Size)
}

// StoredState returns the archived state, or nil if there is no usable one.
func (a *Archiver) StoredState(ctx context.Context) (*State, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s, err := readState(ctx, a.Store, a.dir())
	if errors.Is(err, ErrState) || errors.Is(err, ErrCold) {
		return nil, nil
	}
	return s, err
}

// StoreState uploads the files of s that the store lacks: at least one, and more until the deadline. Call it repeatedly
// until done is true, which also requires that Upload has reached s.Reach. At that point s has replaced the previous
// state. StoreState sets s.Format and s.Time. The caller must abandon s after a Remove of data that s may contain.
func (a *Archiver) StoreState(ctx context.Context, s *State, open func(name string) (vfs.File, error), deadline time.Time) (done bool, err error) {
	defer a.lockSlow()()
	if a.log != s.Log {
		return false, ErrNotRead
	}
	sizes, err := stateSizes(ctx, a.Store, a.dir())
	if err != nil {
		return false, err
	}

	needed := map[string]bool{stateManifest: true}
	sent := false
	for _, f := range s.Files {
		name := s.object(f)
		needed[name] = true
		if sizes[name] == f.Size {
			continue
		}
		if sent && time.Now().After(deadline) {
			return false, nil
		}
		file, err := open(f.Name)
		if err != nil {
			return false, err
		}
		err = a.sendAside(ctx, name, hashedFile{io.NewSectionReader(file, 0, f.Size), f.File}, false)
		if err = errors.Join(err, file.Close()); err != nil {
			return false, err
		}
		sizes[name] = f.Size
		sent = true
	}
	if a.last < s.Reach {
		return false, nil
	}

	s.Format = stateFormat
	s.Time = time.Now().UTC()
	manifest, err := s.Encode()
	if err != nil {
		return false, err
	}
	if err := a.send(ctx, stateManifest, bytes.NewReader(manifest), false); err != nil {
		return false, err
	}
	for name := range sizes {
		if !needed[name] {
			a.discard(ctx, name)
		}
	}
	return true, nil
}

// hashedFile adapts a state file to Contents and verifies its hash.
type hashedFile struct {
	*io.SectionReader
	want snapshot.File
}

// WriteTo implements Contents. It returns an error if the file does not match its hash.
func (f hashedFile) WriteTo(w io.Writer) (int64, error) {
	sum := sha256.New()
	n, err := io.Copy(io.MultiWriter(w, sum), io.NewSectionReader(f, 0, f.Size()))
	if err == nil && hex.EncodeToString(sum.Sum(nil)) != f.want.Hash {
		err = fmt.Errorf("file %s of this node's snapshot is damaged", f.want.Name)
	}
	return n, err
}

// allRows is a sentinel position that selects the rows of every archived state for removal.
const allRows = math.MaxUint64

// hasOldRows reports whether the named file may contain rows derived from payloads that were removed up to position
// through.
func hasOldRows(dir, name string, through uint64) bool {
	rest, rows := strings.CutPrefix(name, dir+"/"+rowsPrefix)
	digits, _, _ := strings.Cut(rest, "-")
	wiped, err := strconv.ParseUint(digits, 10, 64)
	return rows && err == nil && wiped < through
}

// dropRows deletes the state files in dir for which hasOldRows is true. If the store forbids deletes, it overwrites
// them with empty files.
func dropRows(ctx context.Context, store Store, dir string, through uint64) error {
	files, err := store.List(ctx, dir+"/"+stateDir)
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f File) bool { return f.Size == 0 || !hasOldRows(dir, f.Name, through) })
	for _, f := range files {
		err := store.Delete(ctx, f.Name)
		if errors.Is(err, ErrReadOnly) {
			err = store.Put(ctx, f.Name, bytes.NewReader(nil), false)
		}
		if err != nil {
			return fmt.Errorf("remove %s: %w", store.String(f.Name), err)
		}
	}
	return nil
}

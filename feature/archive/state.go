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
	"maps"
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
//	LOG/state/CLEAN                    like MANIFEST, but only Wiped and Files matter: the files that a removal keeps (stateclean.go)
//
// Rows are derived from payloads. <wiped> is State.Wiped of the state that first needed the file, so any node can determine
// from the name which files predate an erasure, regardless of which node uploaded them and whether a MANIFEST lists them.
// Later states share the file, and find it by its hash. Releases up to 0.9 consider it missing, and replay the log.
const (
	stateDir      = "state/"
	stateManifest = stateDir + "MANIFEST"
	stateClean    = stateDir + "CLEAN"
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

	object string // name in the log's directory; set by State.locate. Empty files are not stored
}

// contentName returns the end of the file's name in the archive.
func (f StateFile) contentName() string { return f.Hash + path.Ext(f.Name) }

// parseRowsName splits the name of a row file, which follows prefix.
func parseRowsName(prefix, name string) (wiped uint64, contentName string, ok bool) {
	rest, isRows := strings.CutPrefix(name, prefix+rowsPrefix)
	digits, contentName, _ := strings.Cut(rest, "-")
	wiped, err := strconv.ParseUint(digits, 10, 64)
	return wiped, contentName, isRows && err == nil
}

// locate sets the name under which each file is stored, or must be uploaded. sizes is the result of stateSizes.
func (s *State) locate(sizes map[string]int64) {
	stored := map[string]string{} // by content name
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		if _, contentName, ok := parseRowsName("", name); ok && sizes[name] > 0 {
			stored[contentName] = name
		}
	}
	for i := range s.Files {
		f := &s.Files[i]
		ownName := fmt.Sprintf("%s%d-%s", rowsPrefix, s.Wiped, f.contentName())
		sharedName, isShared := stored[f.contentName()]
		switch {
		case !f.Rows:
			f.object = indexPrefix + f.contentName()
		case isShared && sizes[ownName] != f.Size:
			f.object = sharedName
		default:
			f.object = ownName
		}
	}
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

// readStateList decodes the file stateManifest or stateClean of a directory. It returns nil if there is none.
func readStateList(ctx context.Context, store Store, dir, name string) (*State, error) {
	b, err := store.Get(ctx, dir+"/"+name, 0, snapshot.MaxManifest)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	b, sum, _ := bytes.Cut(b, []byte("\n"))
	if string(sum) != fmt.Sprintf("%x\n", sha256.Sum256(b)) {
		return nil, fmt.Errorf("%w: %s is damaged", ErrStateDamaged, name)
	}
	s := new(State)
	if err := json.Unmarshal(b, s); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrState, name, err)
	}
	if s.Format != stateFormat {
		return nil, fmt.Errorf("%w: it has format %d, but this release supports only %d", ErrState, s.Format, stateFormat)
	}
	return s, nil
}

// readState returns the state in a directory, nil if there is none.
func readState(ctx context.Context, store Store, dir string) (*State, error) {
	s, err := readStateList(ctx, store, dir, stateManifest)
	if s == nil {
		return nil, err
	}
	sizes, err := stateSizes(ctx, store, dir)
	if err != nil {
		return nil, err
	}
	s.locate(sizes)
	for _, f := range s.Files {
		if err := f.Check(); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrState, err)
		}
		size := sizes[f.object]
		mayBeErased := f.Rows && size <= 0 // a removal deletes or empties such files
		if size != f.Size && !mayBeErased {
			return nil, fmt.Errorf("%w: its file %s is missing or cut off", ErrStateDamaged, f.object)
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

// ReadState returns the contents of a file that State has returned. The caller compares them with the file's hash.
func (d *Dir) ReadState(f StateFile) *io.SectionReader {
	return io.NewSectionReader(newReader(d.ctx, d.store, File{Name: d.dir + "/" + f.object, Size: f.Size}), 0, f.Size)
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

// PrepareState deletes the files that abandoned uploads have left and s does not need. It returns the number of bytes that
// StoreState must upload.
func (a *Archiver) PrepareState(ctx context.Context, s *State) (missingBytes int64, err error) {
	defer a.lockSlow()()
	if a.log != s.Log {
		return 0, ErrNotRead
	}
	sizes, err := stateSizes(ctx, a.Store, a.dir())
	if err != nil {
		return 0, err
	}
	s.locate(sizes)
	for _, f := range s.Files {
		if sizes[f.object] != f.Size {
			missingBytes += f.Size
		}
	}

	current, err := readStateList(ctx, a.Store, a.dir(), stateManifest)
	switch {
	case errors.Is(err, ErrState), errors.Is(err, ErrCold): // its files are unknown, so all stay until s replaces it
	case err != nil:
		return 0, err
	case current == nil:
		a.discardUnused(ctx, sizes, s.Files)
	default:
		current.locate(sizes)
		a.discardUnused(ctx, sizes, slices.Concat(s.Files, current.Files))
	}
	return missingBytes, nil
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

	s.locate(sizes)
	sent := false
	for _, f := range s.Files {
		name := f.object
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
	a.discardUnused(ctx, sizes, s.Files)
	return true, nil
}

// discardUnused deletes the state files in sizes, except the two lists and the located files in used.
func (a *Archiver) discardUnused(ctx context.Context, sizes map[string]int64, used []StateFile) {
	needed := map[string]bool{stateManifest: true, stateClean: true}
	for _, f := range used {
		needed[f.object] = true
	}
	for name := range sizes {
		if !needed[name] {
			a.discard(ctx, name)
		}
	}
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

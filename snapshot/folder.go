package snapshot

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// Each snapshot is a directory named <term>-<index>-<number>. It contains META (Raft's metadata), MANIFEST, and state/
// (the Pebble checkpoint). The event log's segments are not copied; they stay in the image that the manifest names. A
// directory with the suffix .tmp is being created or removed.
const (
	metaName   = "META"
	metaFormat = 1
	maxMeta    = 16 << 20
)

// folder describes a snapshot directory. It is immutable once the snapshot is complete.
type folder struct {
	id       string
	path     string
	number   uint64
	meta     raft.SnapshotMeta
	manifest *Manifest
	encoded  []byte // the manifest in its wire encoding
}

// snapshotMeta is the JSON schema of the META file. It is separate from raft.SnapshotMeta so that library changes
// cannot alter the format. The snapshot size is computed from the manifest.
type snapshotMeta struct {
	Version            int      `json:"version"`
	ID                 string   `json:"id"`
	Index              uint64   `json:"index"`
	Term               uint64   `json:"term"`
	Servers            []server `json:"servers"`
	ConfigurationIndex uint64   `json:"configuration_index"`
}

type server struct {
	ID       string `json:"id"`
	Address  string `json:"address"`
	Suffrage int    `json:"suffrage"`
}

func encodeMeta(m *raft.SnapshotMeta) []byte {
	servers := make([]server, 0, len(m.Configuration.Servers))
	for _, s := range m.Configuration.Servers {
		servers = append(servers, server{string(s.ID), string(s.Address), int(s.Suffrage)})
	}
	return encodeEnvelope("meta", metaFormat, &snapshotMeta{
		Version: int(m.Version), ID: m.ID, Index: m.Index, Term: m.Term,
		Servers: servers, ConfigurationIndex: m.ConfigurationIndex,
	})
}

func decodeMeta(b []byte) (raft.SnapshotMeta, error) {
	var j snapshotMeta
	if err := decodeEnvelope(b, "meta", metaFormat, &j); err != nil {
		return raft.SnapshotMeta{}, err
	}
	m := raft.SnapshotMeta{
		Version: raft.SnapshotVersion(j.Version), ID: j.ID, Index: j.Index, Term: j.Term,
		ConfigurationIndex: j.ConfigurationIndex,
	}
	for _, s := range j.Servers {
		m.Configuration.Servers = append(m.Configuration.Servers, raft.Server{
			ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Address), Suffrage: raft.ServerSuffrage(s.Suffrage),
		})
	}
	return m, nil
}

func folderName(term, index, number uint64) string {
	return fmt.Sprintf("%d-%d-%d", term, index, number)
}

// parseFolderName is the inverse of folderName. ok is false if name is not a snapshot name.
func parseFolderName(name string) (term, index, number uint64, ok bool) {
	_, err := fmt.Sscanf(name, "%d-%d-%d", &term, &index, &number)
	return term, index, number, err == nil && folderName(term, index, number) == name
}

// folderNumber returns the sequence number in a snapshot directory name, which distinguishes snapshots at the same Raft
// index. ok is false if name is not a snapshot name.
func folderNumber(name string) (number uint64, ok bool) {
	_, _, number, ok = parseFolderName(name)
	if !ok {
		return 0, false
	}
	return number, true
}

// LastEntry returns the Raft index and term of the last entry that a snapshot covers, given its ID in the Store of any node.
// ok is false if id is not such an ID.
func LastEntry(id string) (index, term uint64, ok bool) {
	term, index, _, ok = parseFolderName(id)
	return index, term, ok
}

// scanFolders returns the complete snapshots in dir, newest first, and the names of unfinished ones. A corrupt snapshot
// is an error and is not skipped, because Raft may already have compacted the entries that it covers.
func scanFolders(fs vfs.FS, dir string) (complete []*folder, unfinished []string, err error) {
	names, err := listIfAny(fs, dir)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range names {
		if strings.HasSuffix(name, tmpSuffix) {
			unfinished = append(unfinished, name)
			continue
		}
		if _, ok := folderNumber(name); !ok {
			continue
		}
		f, err := openFolder(fs, fs.PathJoin(dir, name))
		if err != nil {
			return nil, nil, err
		}
		complete = append(complete, f)
	}
	slices.SortFunc(complete, func(a, b *folder) int { return b.compare(a) })
	return complete, unfinished, nil
}

// newestFolder returns the newest complete snapshot in dir, or nil if there is none.
func newestFolder(fs vfs.FS, dir string) (*folder, error) {
	complete, _, err := scanFolders(fs, dir)
	if err != nil || len(complete) == 0 {
		return nil, err
	}
	return complete[0], nil
}

// compare orders snapshots from oldest to newest. The image number takes precedence over the Raft index, because an
// installed snapshot supersedes all earlier ones.
func (f *folder) compare(other *folder) int {
	return cmp.Or(
		cmp.Compare(imageNumber(f.manifest.Image), imageNumber(other.manifest.Image)),
		cmp.Compare(f.meta.Index, other.meta.Index),
		cmp.Compare(f.meta.Term, other.meta.Term),
		cmp.Compare(f.number, other.number),
	)
}

func openFolder(fs vfs.FS, path string) (*folder, error) {
	f := &folder{id: fs.PathBase(path), path: path}
	f.number, _ = folderNumber(f.id)
	metaPath := fs.PathJoin(path, metaName)
	b, err := readFile(fs, metaPath, maxMeta)
	if errors.Is(err, os.ErrNotExist) {
		return nil, &CorruptError{path, "it has no " + metaName}
	}
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", f.id, err)
	}
	if f.meta, err = decodeMeta(b); err != nil {
		return nil, inFile(err, metaPath)
	}
	if f.meta.ID != f.id || folderName(f.meta.Term, f.meta.Index, f.number) != f.id {
		return nil, &CorruptError{metaPath, fmt.Sprintf("it belongs to snapshot %s", f.meta.ID)}
	}
	f.manifest, err = readManifest(fs, fs.PathJoin(path, manifestName))
	if errors.Is(err, os.ErrNotExist) {
		return nil, &CorruptError{path, "it has no " + manifestName}
	}
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", f.id, err)
	}
	f.encoded = encodeManifest(f.manifest)
	f.meta.Size = f.streamSize()
	return f, nil
}

// streamSize returns the exact length of the snapshot's stream, including all files.
func (f *folder) streamSize() int64 {
	return streamHead + int64(len(f.encoded)) + f.manifest.contentSize()
}

func (f *folder) stateSize() int64 {
	var n int64
	for _, s := range f.manifest.StateFiles {
		n += s.Size
	}
	return n
}

// write durably writes MANIFEST, META and their copies to the directory path, which already contains state/. It does not
// sync the parent of path.
func (f *folder) write(fs vfs.FS, path string) error {
	for _, suffix := range []string{"", CopySuffix} {
		if err := writeFile(fs, fs.PathJoin(path, manifestName+suffix), f.encoded); err != nil {
			return err
		}
		if err := writeFile(fs, fs.PathJoin(path, metaName+suffix), encodeMeta(&f.meta)); err != nil {
			return err
		}
	}
	return SyncDir(fs, path)
}

func readManifest(fs vfs.FS, path string) (*Manifest, error) {
	b, err := readFile(fs, path, MaxManifest)
	if err != nil {
		return nil, err
	}
	m, err := decodeFullManifest(b)
	if err != nil {
		return nil, inFile(err, path)
	}
	return m, nil
}

// inFile adds the path to a decoder's CorruptError.
func inFile(err error, path string) error {
	if c, ok := errors.AsType[*CorruptError](err); ok {
		c.File = path
	}
	return err
}

// part describes one file of a snapshot.
type part struct {
	kind partKind
	path string
	size int64
	hash string
}

type partKind uint8

const (
	segmentPart partKind = 1
	activePart  partKind = 2
	statePart   partKind = 3
)

// files lists the snapshot's files in stream order, with paths in logDir and stateDir.
func (m *Manifest) files(fs vfs.FS, logDir, stateDir string) []part {
	parts := make([]part, 0, len(m.Segments)+1+len(m.StateFiles))
	for _, s := range m.Segments {
		parts = append(parts, part{kind: segmentPart, path: fs.PathJoin(logDir, s.Name), size: s.Size, hash: s.Hash})
	}
	if m.Active.Name != "" {
		parts = append(parts, part{kind: activePart, path: fs.PathJoin(logDir, m.Active.Name), size: m.Active.Size, hash: m.Active.Hash})
	}
	for _, s := range m.StateFiles {
		parts = append(parts, part{kind: statePart, path: fs.PathJoin(stateDir, s.Name), size: s.Size, hash: s.Hash})
	}
	return parts
}

// checkSize checks that a file has the size in the manifest. The unsealed segment may have grown.
func checkSize(fs vfs.FS, p part) error {
	st, err := fs.Stat(p.path)
	if err != nil {
		return fmt.Errorf("stat %s: %w", p.path, err)
	}
	wrongSize := st.Size() < p.size || st.Size() > p.size && p.kind != activePart
	if st.IsDir() || wrongSize {
		return &CorruptError{p.path, fmt.Sprintf("it has %d bytes, but the snapshot manifest lists %d", st.Size(), p.size)}
	}
	return nil
}

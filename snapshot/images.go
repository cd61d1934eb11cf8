package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// File and directory names under a log's directory. CURRENT holds one line with the name of the current image and the
// CRC-32C of that name:
//
//	gen-000001 crc32c 3b1a2c4d
const (
	currentName  = "CURRENT"
	manifestName = "MANIFEST" // present in snapshot directories and in images created by an install
	logName      = "log"
	stateName    = "state"

	imagePrefix = "gen-"
	imageDigits = 6
)

// Images manages the images of one log and tracks which is current. An image is a gen-N directory that holds an event
// log and its derived state. Images is safe for concurrent use.
type Images struct {
	fs  vfs.FS
	dir string

	mu      sync.Mutex
	current string // name of the gen-N directory in use; this and the next two fields are guarded by mu
	staging string // name of the gen-N directory being written, or ""
	failed  error  // set if a Promote failed with an unknown outcome
}

// CreateImages creates dir with an empty first image (gen-000001) and a CURRENT file. It syncs everything except the
// parent of dir.
func CreateImages(fs vfs.FS, dir string) error {
	if err := makeImage(fs, fs.PathJoin(dir, imageName(1))); err != nil {
		return fmt.Errorf("create images: %w", err)
	}
	if err := SyncDir(fs, dir); err != nil { // otherwise a crash could persist CURRENT but not the directory it names
		return fmt.Errorf("create images: %w", err)
	}
	if err := ReplaceFile(fs, fs.PathJoin(dir, currentName), encodeCurrent(imageName(1))); err != nil {
		return fmt.Errorf("create images: %w", err)
	}
	return nil
}

// OpenImages opens the images (gen-N directories) in dir and performs crash recovery, so it must run before anything
// else uses them. It completes an interrupted install whose snapshot is already in the snapshots directory, and removes
// all other images and unfinished checkpoints.
func OpenImages(fs vfs.FS, dir, snapshots string) (*Images, error) {
	g := &Images{fs: fs, dir: dir}
	var err error
	if g.current, err = readCurrent(fs, dir); err != nil {
		return nil, fmt.Errorf("open images: %w", err)
	}
	newest, err := newestFolder(fs, snapshots)
	if err != nil {
		return nil, fmt.Errorf("open images: %w", err)
	}
	if newest != nil {
		if err := g.reconcile(newest); err != nil {
			return nil, fmt.Errorf("open images: %w", err)
		}
	}
	if st, err := fs.Stat(g.Dir()); err != nil || !st.IsDir() {
		return nil, &CorruptError{fs.PathJoin(dir, currentName), fmt.Sprintf("it names %s, which is missing", g.current)}
	}
	if err := g.sweep(); err != nil {
		return nil, fmt.Errorf("open images: %w", err)
	}
	return g, nil
}

// reconcile updates CURRENT to the image of the newest snapshot. The snapshot is authoritative: it is renamed into
// place only after its image is complete and durable, and Raft relies on it from then on. A staged image without a
// snapshot is discarded.
func (g *Images) reconcile(newest *folder) error {
	next, err := nextImage(g.current, newest)
	if err != nil || next == g.current {
		return err
	}
	if err := checkImageFiles(g.fs, g.Path(next), newest.manifest); err != nil {
		return err
	}
	_, err = g.Promote(next)
	return err
}

// nextImage returns the image (gen-N directory) to use at startup, which is the newest snapshot's. It differs from
// current only after an interrupted install.
func nextImage(current string, newest *folder) (string, error) {
	image := newest.manifest.Image
	if imageNumber(image) < imageNumber(current) {
		return "", &CorruptError{newest.path, fmt.Sprintf("it is a snapshot of %s, which %s has replaced", image, current)}
	}
	return image, nil
}

func readCurrent(fs vfs.FS, dir string) (image string, err error) {
	path := fs.PathJoin(dir, currentName)
	b, err := readFile(fs, path, 256)
	if err != nil {
		return "", err
	}
	if image = decodeCurrent(b); image == "" {
		return "", &CorruptError{path, "it does not name an image"}
	}
	return image, nil
}

// sweep removes all images except the current one, and the unfinished checkpoints in that one. It also completes or
// rolls back an interrupted state rebuild.
func (g *Images) sweep() error {
	names, err := list(g.fs, g.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if name == g.current || name == currentName {
			continue
		}
		if imageNumber(name) > 0 || strings.HasSuffix(name, tmpSuffix) {
			if err := g.fs.RemoveAll(g.fs.PathJoin(g.dir, name)); err != nil {
				return fmt.Errorf("remove %s: %w", name, err)
			}
		}
	}
	if err := recoverState(g.fs, g.Dir()); err != nil {
		return err
	}
	if names, err = list(g.fs, g.Dir()); err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasPrefix(name, checkpointPrefix) {
			if err := g.fs.RemoveAll(g.fs.PathJoin(g.Dir(), name)); err != nil {
				return fmt.Errorf("remove %s: %w", name, err)
			}
		}
	}
	return nil
}

// Current returns the name of the image (gen-N directory) in use.
func (g *Images) Current() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.current
}

// Path returns the directory of an image.
func (g *Images) Path(image string) string { return g.fs.PathJoin(g.dir, image) }

// Dir returns the directory of the current image, which contains SAVEPOINT.
func (g *Images) Dir() string { return g.Path(g.Current()) }

// LogDir returns the directory of the current event log.
func (g *Images) LogDir() string { return g.fs.PathJoin(g.Dir(), logName) }

// StateDir returns the directory of the current Pebble database.
func (g *Images) StateDir() string { return g.fs.PathJoin(g.Dir(), stateName) }

// Stage creates the next image (gen-N directory), empty, for a snapshot install. A restart removes it unless its
// snapshot has been committed. Only one image can be staged at a time, until it is discarded or its install finishes.
func (g *Images) Stage() (image string, err error) {
	return g.stage(func(path string) error { return makeImage(g.fs, path) })
}

// StageFrom is like Stage but renames dir, which must already contain log/ and state/, to the new image.
func (g *Images) StageFrom(dir string) (image string, err error) {
	return g.stage(func(path string) error { return g.fs.Rename(dir, path) })
}

func (g *Images) stage(make func(path string) error) (image string, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failed != nil {
		return "", g.failed
	}
	if g.staging != "" {
		return "", fmt.Errorf("stage an image: %s is being staged", g.staging)
	}
	names, err := list(g.fs, g.dir)
	if err != nil {
		return "", fmt.Errorf("stage an image: %w", err)
	}
	highest := imageNumber(g.current)
	for _, name := range names {
		highest = max(highest, imageNumber(name))
	}
	image = imageName(highest + 1)
	if err := make(g.Path(image)); err != nil {
		return "", fmt.Errorf("stage %s: %w", image, errors.Join(err, g.fs.RemoveAll(g.Path(image))))
	}
	g.staging = image
	return image, nil
}

// Discard removes an image that was created by Stage or StageFrom and not installed.
func (g *Images) Discard(image string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if image != g.staging {
		return fmt.Errorf("discard %s: it is not being staged", image)
	}
	g.staging = ""
	if err := g.fs.RemoveAll(g.Path(image)); err != nil {
		return fmt.Errorf("discard %s: %w", image, err)
	}
	return nil
}

// finishStaging writes the MANIFEST of a staged image and syncs the image's parent directory. The image's other files
// must already be durable.
func (g *Images) finishStaging(image string, manifest []byte) error {
	if err := ReplaceFile(g.fs, g.fs.PathJoin(g.Path(image), manifestName), manifest); err != nil {
		return err
	}
	return SyncDir(g.fs, g.dir)
}

// installed clears the staging mark once the image's snapshot is committed. The image can then be promoted but no
// longer discarded.
func (g *Images) installed(image string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.staging == image {
		g.staging = ""
	}
}

// Promote durably points CURRENT at a complete image and returns the image's directory. It does nothing if the image is
// already current. After an error it is unknown which image is current until OpenImages runs again, so the caller must
// not continue.
func (g *Images) Promote(image string) (dir string, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.failed != nil:
		return "", g.failed
	case image == g.current:
		return g.Path(image), nil
	case image == g.staging:
		return "", fmt.Errorf("promote %s: it is being staged", image)
	case imageNumber(image) < imageNumber(g.current):
		return "", fmt.Errorf("promote %q: %s is current", image, g.current)
	}
	if _, err := readManifest(g.fs, g.fs.PathJoin(g.Path(image), manifestName)); err != nil {
		return "", fmt.Errorf("promote %s: %w", image, err)
	}
	if err := ReplaceFile(g.fs, g.fs.PathJoin(g.dir, currentName), encodeCurrent(image)); err != nil {
		g.failed = fmt.Errorf("promote %s: %w: %w", image, ErrFailed, err)
		return "", g.failed
	}
	g.current = image
	return g.Path(image), nil
}

// Remove deletes an image (gen-N directory) that a snapshot install has replaced. The state machine calls it after
// closing the image's files. Otherwise the image is removed at the next startup.
func (g *Images) Remove(image string) error {
	if imageNumber(image) >= imageNumber(g.Current()) {
		return fmt.Errorf("remove %q: it is not older than the current image", image)
	}
	if err := g.fs.RemoveAll(g.Path(image)); err != nil {
		return fmt.Errorf("remove %s: %w", image, err)
	}
	return nil
}

// makeImage creates dir with empty log/ and state/ subdirectories. It syncs them all, but not the parent of dir.
func makeImage(fs vfs.FS, dir string) error {
	for _, sub := range []string{logName, stateName} {
		if err := fs.MkdirAll(fs.PathJoin(dir, sub), 0o700); err != nil {
			return fmt.Errorf("make %s: %w", dir, err)
		}
	}
	return SyncTree(fs, dir)
}

// checkImageFiles checks that the image in dir has the given manifest and that every file has the expected size. The
// contents were verified before the snapshot was committed.
func checkImageFiles(fs vfs.FS, dir string, manifest *Manifest) error {
	path := fs.PathJoin(dir, manifestName)
	own, err := readManifest(fs, path)
	if errors.Is(err, os.ErrNotExist) {
		return &CorruptError{dir, "it is not complete, but a snapshot refers to it"}
	}
	if err != nil {
		return err
	}
	if !bytes.Equal(encodeManifest(own), encodeManifest(manifest)) {
		return &CorruptError{path, "it differs from the manifest of the snapshot"}
	}
	for _, f := range manifest.files(fs, fs.PathJoin(dir, logName), fs.PathJoin(dir, stateName)) {
		if err := checkSize(fs, f); err != nil {
			return err
		}
	}
	return nil
}

func imageName(n uint64) string {
	return fmt.Sprintf("%s%0*d", imagePrefix, imageDigits, n)
}

// imageNumber returns N for a name of the form gen-N, and 0 for any other name.
func imageNumber(name string) uint64 {
	digits, ok := strings.CutPrefix(name, imagePrefix)
	n, err := strconv.ParseUint(digits, 10, 63)
	if !ok || err != nil || imageName(n) != name {
		return 0
	}
	return n
}

func encodeCurrent(image string) []byte {
	return fmt.Appendf(nil, "%s crc32c %08x\n", image, crc32.Checksum([]byte(image), castagnoli))
}

// decodeCurrent returns the image name stored in a CURRENT file, or "" if the contents are invalid.
func decodeCurrent(b []byte) string {
	image, _, _ := strings.Cut(string(b), " ")
	if imageNumber(image) == 0 || !bytes.Equal(b, encodeCurrent(image)) {
		return ""
	}
	return image
}

package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// CopySuffix marks the second copy of a small file that cannot be derived from others. Releases up to 0.7 ignore the copies.
const CopySuffix = ".copy"

// A Fix restores a small file or an empty directory without losing information.
type Fix struct {
	Path     string
	Contents []byte // nil for a directory
	Cause    string // the damage; "" if the fix only renews a second copy
}

// Apply performs the fix atomically and durably.
func (f Fix) Apply(fs vfs.FS) error {
	if f.Contents == nil {
		return MakeDir(fs, f.Path, 0o700)
	}
	return ReplaceFile(fs, f.Path, f.Contents)
}

// DamageOf describes the damage that err reports. It returns "" for other errors, such as a missing permission.
func DamageOf(err error) string {
	corrupt, isCorrupt := errors.AsType[*CorruptError](err)
	switch {
	case isCorrupt:
		return corrupt.Reason
	case errors.Is(err, os.ErrNotExist):
		return "it is missing"
	case errors.Is(err, syscall.EIO):
		return "the disk cannot read it"
	}
	return ""
}

// FixPair returns the fix, if any, that restores a file from its copy or the copy from the file. verify returns a
// *CorruptError for damaged contents.
func FixPair(fs vfs.FS, path, copyPath string, verify func([]byte) error) []Fix {
	read := func(path string) ([]byte, error) {
		b, err := readFile(fs, path, MaxManifest)
		if err != nil {
			return nil, err
		}
		return b, verify(b)
	}
	first, err := read(path)
	second, copyErr := read(copyPath)
	switch {
	case err == nil && !bytes.Equal(first, second):
		return []Fix{{Path: copyPath, Contents: first}}
	case DamageOf(err) != "" && copyErr == nil:
		return []Fix{{Path: path, Contents: second, Cause: DamageOf(err)}}
	}
	return nil
}

// FixSnapshots returns the fixes for the directory of snapshots, and for each one's META and MANIFEST. If a missing directory
// was not empty, the startup check notices that Raft's log lacks its beginning.
func FixSnapshots(fs vfs.FS, snapshots string) (fixes []Fix) {
	names, err := list(fs, snapshots)
	if errors.Is(err, os.ErrNotExist) && exists(fs, fs.PathDir(snapshots)) {
		return []Fix{{Path: snapshots, Cause: DamageOf(err)}}
	}
	for _, name := range names {
		if _, ok := folderNumber(name); !ok {
			continue
		}
		meta := fs.PathJoin(snapshots, name, metaName)
		manifest := fs.PathJoin(snapshots, name, manifestName)
		fixes = append(fixes, FixPair(fs, meta, meta+CopySuffix, func(b []byte) error {
			_, err := decodeMeta(b)
			return err
		})...)
		fixes = append(fixes, FixPair(fs, manifest, manifest+CopySuffix, func(b []byte) error {
			_, err := decodeFullManifest(b)
			return err
		})...)
	}
	return fixes
}

// FixCurrent returns the fix for a damaged CURRENT. The current image is the newest snapshot's, or the first if there is no
// snapshot. FixCurrent never guesses, because startup deletes all other images.
func FixCurrent(fs vfs.FS, dir, snapshots string) []Fix {
	_, err := readCurrent(fs, dir)
	cause := DamageOf(err)
	if cause == "" {
		return nil
	}
	images, listErr := listImages(fs, dir)
	newest, err := newestFolder(fs, snapshots)
	if listErr != nil || err != nil {
		return nil
	}
	image := imageName(1)
	certain := len(images) == 1
	if newest != nil {
		image = newest.manifest.Image
		certain = true
	}
	if !certain || !slices.Contains(images, image) {
		return nil
	}
	return []Fix{{Path: fs.PathJoin(dir, currentName), Contents: encodeCurrent(image), Cause: cause}}
}

// listImages returns the names of the images in dir, oldest first.
func listImages(fs vfs.FS, dir string) ([]string, error) {
	names, err := listIfAny(fs, dir)
	return slices.DeleteFunc(names, func(name string) bool { return imageNumber(name) == 0 }), err
}

// InspectDamaged is like Inspect, but treats CURRENT and the snapshots as hints. It ignores damaged ones, and chooses the newest
// image that was ever complete.
func InspectDamaged(fs vfs.FS, dir, snapshots string) (Found, error) {
	images, err := listImages(fs, dir)
	if err != nil {
		return Found{}, err
	}
	current, err := readCurrent(fs, dir)
	if err != nil && DamageOf(err) == "" {
		return Found{}, err
	}
	if !slices.Contains(images, current) {
		current = imageName(1)
		for i, image := range images {
			if i == 0 || exists(fs, fs.PathJoin(dir, image, manifestName)) {
				current = image
			}
		}
	}
	names, err := listIfAny(fs, snapshots)
	if err != nil {
		return Found{}, err
	}
	var newest *folder
	for _, name := range names {
		if _, ok := folderNumber(name); !ok {
			continue
		}
		f, err := openFolder(fs, fs.PathJoin(snapshots, name))
		if err != nil && DamageOf(err) == "" {
			return Found{}, err
		}
		if err == nil && (newest == nil || f.compare(newest) > 0) {
			newest = f
		}
	}

	var f Found
	if newest != nil && imageNumber(newest.manifest.Image) >= imageNumber(current) {
		f = Found{Snapshot: newest.path, Meta: newest.meta, Manifest: newest.manifest}
		current = newest.manifest.Image
	}
	f.setImage(fs, fs.PathJoin(dir, current))
	return f, nil
}

// OpenDamaged returns the images and the store for a result of InspectDamaged, without reading or removing anything. They support
// only staging an image, Succeed and DropPredecessors.
func OpenDamaged(fs vfs.FS, found Found, snapshots string) (*Images, *Store, error) {
	g := &Images{fs: fs, dir: fs.PathDir(found.Image), current: fs.PathBase(found.Image)}
	s := &Store{o: StoreOptions{FS: fs, Dir: snapshots, Images: g}, fs: fs, images: g, log: slog.New(slog.DiscardHandler)}
	names, err := listIfAny(fs, snapshots)
	for _, name := range names {
		number, _ := folderNumber(strings.TrimSuffix(name, tmpSuffix))
		s.number = max(s.number, number)
	}
	return g, s, errors.Join(err, MakeDir(fs, g.dir, 0o700))
}

// DropPredecessors makes the image that Succeed has committed current. It removes all other images and snapshots, which may
// be damaged.
func (s *Store) DropPredecessors() error {
	meta, manifest, _ := s.Newest()
	if _, err := s.images.Promote(manifest.Image); err != nil {
		return err
	}
	names, err := list(s.fs, s.o.Dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		path := s.fs.PathJoin(s.o.Dir, name)
		if _, ok := folderNumber(name); !ok || name == meta.ID {
			continue
		}
		if err := errors.Join(s.fs.RemoveAll(path+tmpSuffix), s.removeFolder(&folder{path: path})); err != nil {
			return fmt.Errorf("remove snapshot %s: %w", name, err)
		}
	}
	return s.images.sweep()
}

package starter

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"cairn/cmd/cairn/textfile"
	"cairn/cmd/cairn/words"
)

// Paths returns the files' paths in order.
func (f Files) Paths() []string { return slices.Sorted(maps.Keys(f)) }

// mergeable lists the files that a new repository often has already, and without which the application still runs.
var mergeable = []string{".gitignore", ".vscode/settings.json", "README.md"}

// NewSuffix ends the name of a file that is written beside the user's own.
const NewSuffix = ".new"

// KeepExisting appends [NewSuffix] to the name of each mergeable file that dir already has, and returns their former names.
func (f Files) KeepExisting(dir string) (kept []string) {
	for _, name := range mergeable {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil { // Write reports other errors
			f[name+NewSuffix] = f[name]
			delete(f, name)
			kept = append(kept, name)
		}
	}
	return kept
}

// Write creates the files below dir. If one of them exists, it writes nothing. After any other error, it removes the files and
// directories that it has created.
func (f Files) Write(dir string) error {
	if err := f.checkAbsent(dir); err != nil {
		return err
	}
	var created []string // each directory precedes its contents
	for _, name := range f.Paths() {
		file := filepath.Join(dir, name)
		created = append(created, missingDirs(filepath.Dir(file))...)
		if err := textfile.CreatePublic(file, f[name]); err != nil {
			if removeErr := removeInReverse(created); removeErr != nil {
				return fmt.Errorf("%w; remove the incomplete application before you try again: %w", err, removeErr)
			}
			return fmt.Errorf("%w; nothing was written, so correct that or choose another directory", err)
		}
		created = append(created, file)
	}
	return nil
}

// missingDirs returns dir and those of its parents that do not exist, outermost first.
func missingDirs(dir string) []string {
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
		return nil
	}
	return append(missingDirs(filepath.Dir(dir)), dir)
}

// removeInReverse removes those of the files and empty directories that exist, beginning with the last.
func removeInReverse(names []string) (err error) {
	for _, name := range slices.Backward(names) {
		// On a read-only file system, Remove does not report that a name is missing.
		if _, statErr := os.Lstat(name); !errors.Is(statErr, fs.ErrNotExist) {
			err = errors.Join(err, os.Remove(name))
		}
	}
	return err
}

// maxNamed is the number of existing files that an error names.
const maxNamed = 5

func (f Files) checkAbsent(dir string) error {
	var existing []string
	for _, name := range f.Paths() {
		obstacle, err := obstacleTo(dir, name)
		if err != nil {
			return fmt.Errorf("%w; nothing was written, so choose another directory", err)
		}
		if obstacle != "" && !slices.Contains(existing, obstacle) {
			existing = append(existing, obstacle)
		}
	}
	if len(existing) == 0 {
		return nil
	}
	names := strings.Join(existing[:min(len(existing), maxNamed)], ", ")
	if len(existing) > maxNamed {
		names += " and " + words.Counted(len(existing)-maxNamed, "other file")
	}
	return fmt.Errorf("%s already has %s; nothing was written, so move what exists or choose another directory", dir, names)
}

// obstacleTo returns the path below dir that prevents the creation of the file name, or "". That is the file itself, or a parent
// that is not a directory. A link to a directory is an obstacle too, because it may lead out of dir.
func obstacleTo(dir, name string) (string, error) {
	var prefix string
	for part := range strings.SplitSeq(name, "/") {
		prefix = path.Join(prefix, part)
		info, err := os.Lstat(filepath.Join(dir, prefix))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return "", nil
		case err != nil:
			return "", err
		case !info.IsDir():
			return prefix, nil
		}
	}
	return name, nil
}

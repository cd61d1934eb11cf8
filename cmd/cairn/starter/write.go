package starter

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"cairn/cmd/cairn/textfile"
	"cairn/cmd/cairn/words"
)

// Paths returns the files' paths in order.
func (f Files) Paths() []string { return slices.Sorted(maps.Keys(f)) }

// Write creates the files below dir. If one of them exists, it writes nothing. After any other error, it removes the files that it
// has created, so that the command can be repeated.
func (f Files) Write(dir string) error {
	if err := f.checkAbsent(dir); err != nil {
		return err
	}
	var created []string
	for _, name := range f.Paths() {
		file := filepath.Join(dir, name)
		if err := textfile.CreatePublic(file, f[name]); err != nil {
			for _, earlier := range created {
				err = errors.Join(err, os.Remove(earlier))
			}
			return err
		}
		created = append(created, file)
	}
	return nil
}

// maxNamed is the number of existing files that an error names.
const maxNamed = 5

func (f Files) checkAbsent(dir string) error {
	var existing []string
	for _, name := range f.Paths() {
		_, err := os.Lstat(filepath.Join(dir, name))
		if err == nil {
			existing = append(existing, name)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w; nothing was written, so choose another directory", err)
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

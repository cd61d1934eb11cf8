package projectiontest

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"cairn/cmd/cairn/definitions"
	"cairn/internal/abspath"
)

// CheckNames checks the names in the definition folders at or below paths, and in the definitions that the cases use. A
// folder with an edition is checked as a whole, even if a case lists only one of its files.
func CheckNames(read definitions.Reader, paths []string, cases []*Case, report io.Writer, warn func(source string, warnings []string)) error {
	var folders []string
	var sets []*definitions.Set
	for _, path := range paths {
		folders = append(folders, editionFoldersBelow(path)...)
		if hasDefinitions(path) && !hasEdition(path) {
			// Without an edition, the folder may have any layout, provided that its tests list their definitions.
			if set, err := definitions.Load(read, path); err == nil {
				sets = append(sets, set)
			}
		}
	}
	for _, c := range cases {
		for _, path := range c.paths {
			if folder := enclosingEditionFolder(path); folder != "" {
				folders = append(folders, folder)
			} else if c.set.Edition == 0 && !slices.Contains(sets, c.set) {
				sets = append(sets, c.set)
			}
		}
	}
	for i, folder := range folders {
		if slices.ContainsFunc(folders[:i], func(earlier string) bool { return absolute(earlier) == absolute(folder) }) {
			continue
		}
		set, err := definitions.Load(read, folder)
		if err != nil {
			return err
		}
		if err := validate(set); err != nil {
			return err
		}
		sets = append(sets, set)
	}

	var errs []error
	warnOnce := withoutRepeats(warn)
	for _, set := range sets {
		errs = append(errs, set.CheckNames(report, warnOnce))
	}
	return errors.Join(errs...)
}

// validate returns an error unless an empty cluster would accept the schemas and projections. The checks of names skip
// invalid expressions, and a folder may have no case that would reveal them.
func validate(set *definitions.Set) error {
	m, err := openMachine()
	if err != nil {
		return err
	}
	return errors.Join(m.install(set), m.Close())
}

// withoutRepeats passes each warning on once, because several test files may load the same definition.
func withoutRepeats(warn func(string, []string)) func(string, []string) {
	seen := map[[2]string]bool{}
	return func(source string, warnings []string) {
		for _, warning := range warnings {
			if key := [2]string{absolute(source), warning}; !seen[key] {
				seen[key] = true
				warn(source, []string{warning})
			}
		}
	}
}

// absolute returns the absolute form of a path, or the path itself if the working directory is gone.
func absolute(path string) string {
	if resolved, err := abspath.Of(path); err == nil {
		return resolved
	}
	return path
}

func hasDefinitions(dir string) bool {
	return slices.ContainsFunc([]string{"schemas", "projections", "groups", "processes"}, func(kind string) bool {
		info, err := os.Stat(filepath.Join(dir, kind))
		return err == nil && info.IsDir()
	})
}

// hasEdition reports whether dir is a definition folder with an edition. Elsewhere, cairn.yaml may have another purpose.
func hasEdition(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, definitions.EditionFile))
	return err == nil && hasDefinitions(dir)
}

func editionFoldersBelow(path string) (folders []string) {
	files, _ := definitions.Files(path) // Load reports the error
	for _, file := range files {
		if filepath.Base(file) == definitions.EditionFile && hasEdition(filepath.Dir(file)) {
			folders = append(folders, filepath.Dir(file))
		}
	}
	return folders
}

// enclosingEditionFolder returns the folder with an edition that is or contains path, or "".
func enclosingEditionFolder(path string) string {
	for last, dir := "", absolute(path); dir != last; last, dir = dir, filepath.Dir(dir) {
		if hasEdition(dir) {
			return dir
		}
	}
	return ""
}

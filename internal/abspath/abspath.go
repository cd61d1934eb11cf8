// Package abspath makes paths absolute without changing the file that they name.
//
// If the working directory was reached through a symbolic link, filepath.Abs resolves ".." against the link, which it finds
// in $PWD, whereas the operating system resolves it against the link's target.
package abspath

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// Of is like filepath.Abs, but resolves a leading ".." as the operating system does.
func Of(path string) (string, error) {
	first, _, _ := strings.Cut(filepath.Clean(path), string(filepath.Separator))
	if first != ".." || runtime.GOOS == "windows" { // Windows resolves ".." lexically
		return filepath.Abs(path)
	}
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	dir, err = filepath.EvalSymlinks(dir)
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, path), nil
}

// OfStored is like Of, for data that may already exist. Releases up to 0.8 looked for it at the result of filepath.Abs, so
// OfStored returns that path if holds finds the data only there. Otherwise an upgraded node would start without its data.
func OfStored(path string, holds func(path string) bool) (string, error) {
	physical, err := Of(path)
	if err != nil {
		return "", err
	}
	lexical, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	if lexical != physical && !holds(physical) && holds(lexical) {
		return lexical, nil
	}
	return physical, nil
}

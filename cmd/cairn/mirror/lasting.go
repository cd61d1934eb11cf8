package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	lib "modernc.org/sqlite/lib"
)

// LastingError is a database error that persists until an operator intervenes.
type LastingError struct {
	err  error
	help string // suggested remedy
}

func (e *LastingError) Error() string { return e.err.Error() + "; " + e.help }
func (e *LastingError) Unwrap() error { return e.err }

// Explain wraps a persistent database error in a *LastingError, and returns other errors unchanged. path is the SQLite
// file, or empty for Postgres.
func Explain(err error, path string) error {
	_, explained := errors.AsType[*LastingError](err)
	if explained || err == nil {
		return err
	}
	postgresCode, sqliteCode := codesOf(err)
	_, isFile := errors.AsType[*fs.PathError](err) // distinguishes file errors from failures to reach the cluster
	help := ""
	switch {
	case postgresCode == "53100": // disk_full
		help = "free some space where Postgres runs"
	case isFull(err):
		help = fmt.Sprintf("free some space for %s, or for temporary files, which SQLITE_TMPDIR can move", path)
	case isFile && errors.Is(err, fs.ErrNotExist):
		help = "create the directory " + filepath.Dir(path)
	case isFile && (errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)),
		slices.Contains([]int{lib.SQLITE_READONLY, lib.SQLITE_CANTOPEN, lib.SQLITE_PERM, lib.SQLITE_IOERR}, sqliteCode&0xff):
		help = fmt.Sprintf("see whether you can write to %s and its directory", path)
	case postgresCode == "25006": // read_only_sql_transaction
		help = "name a database that is not read-only"
	case isRefusal(err):
		help = "check whether the table, its triggers or your permissions have changed"
	default:
		return err
	}
	return &LastingError{err, help}
}

// isFull reports whether there is no space left. Trying again would only repeat the work.
func isFull(err error) bool {
	postgresCode, sqliteCode := codesOf(err)
	return postgresCode == "53100" || sqliteCode&0xff == lib.SQLITE_FULL || errors.Is(err, syscall.ENOSPC)
}

package sqlcache

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	driver "modernc.org/sqlite"
	lib "modernc.org/sqlite/lib"

	"cairn/cmd/cairn/mirror"
)

const (
	ending     = ".sqlite"
	onceBegins = "once-"            // name prefix of temporary files for a single query
	unused     = 7 * 24 * time.Hour // idle time after which a cache file is deleted
)

// file is an open SQLite cache file.
type file struct {
	path   string
	once   bool // the file is deleted after the query
	db     *mirror.Database
	unlock func() // releases the lock, so that other queries can update the file
}

// fileName returns the cache file name for a log and a token, which it hashes. Increment the leading format version
// when the storage of rows changes.
func fileName(log, token string) string {
	sum := sha256.Sum256([]byte("2 " + log + " " + token))
	return log + "." + hex.EncodeToString(sum[:8]) + ending
}

// openFile locks and opens a cache file. It recreates a corrupt one.
func openFile(ctx context.Context, path string, once bool) (f *file, err error) {
	f = &file{path: path, once: once}
	if f.unlock, err = lock(ctx, path, time.Hour); err != nil {
		return nil, mirror.Explain(err, path)
	}

	f.db, err = mirror.Open(ctx, path)
	if isDamaged(err) {
		err = removeFile(path)
		if err == nil {
			f.db, err = mirror.Open(ctx, path)
		}
	}
	if err != nil {
		f.unlock()
		return nil, err
	}
	return f, nil
}

func (f *file) close() error {
	err := f.db.Close() // closing the last connection removes SQLite's -wal and -shm files
	if f.once {
		err = errors.Join(err, removeFile(f.path))
	}
	f.unlock()
	if f.once {
		err = errors.Join(err, remove(lockOf(f.path)))
	}
	return err
}

func lockOf(path string) string { return strings.TrimSuffix(path, ending) + ".lock" }

// lock acquires a cache file's cross-process lock. It is a SQLite lock on an empty adjacent database, so it is released
// when the process exits. The lock must be held to create, modify or delete the file, but not to read results.
func lock(ctx context.Context, path string, wait time.Duration) (unlock func(), err error) {
	address := url.URL{
		Scheme:   "file",
		Opaque:   (&url.URL{Path: lockOf(path)}).EscapedPath(),
		RawQuery: fmt.Sprintf("_pragma=busy_timeout(%d)&_txlock=exclusive", wait.Milliseconds()),
	}
	db, err := sql.Open("sqlite", address.String())
	if err != nil {
		return nil, err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return func() {
		_ = tx.Rollback() // nothing was written
		_ = db.Close()
	}, nil
}

// removeFile deletes a cache file and SQLite's auxiliary files.
func removeFile(path string) error {
	var errs error
	for _, suffix := range []string{"", "-wal", "-shm", "-journal"} {
		errs = errors.Join(errs, remove(path+suffix))
	}
	return errs
}

// remove deletes a file. It succeeds if another query has already deleted it.
func remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// sweep deletes the cache files in dir for which drop is true, plus expired files and leftovers from crashes, except
// keepPath. It skips files that are in use, and then returns true. It finds the files through their lock files.
func sweep(ctx context.Context, dir, keepPath string, drop func(path, log string) bool) (skipped bool, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false, err
	}
	for _, entry := range entries {
		name, isLock := strings.CutSuffix(entry.Name(), filepath.Ext(lockOf("")))
		path := filepath.Join(dir, name+ending)
		lockInfo, err := entry.Info()
		if !isLock || path == keepPath || err != nil { // an error means that another query deleted the file
			continue
		}

		unlock, err := lock(ctx, path, 0)
		if err != nil {
			skipped = true
			continue
		}
		isOld := strings.HasPrefix(name, onceBegins) || time.Since(lockInfo.ModTime()) >= unused
		log, _, _ := strings.Cut(name, ".")
		isGone := true
		_, err = os.Stat(path)
		if err == nil && (isOld || drop(path, log)) {
			isGone, err = removeUnused(ctx, path)
			skipped = skipped || !isGone
		}
		unlock()

		if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		if err == nil && isOld && isGone { // keep recent lock files, because other queries may be waiting on them
			err = remove(lockOf(path))
		}
		if err != nil {
			return skipped, err
		}
	}
	return skipped, nil
}

// discard deletes an unusable cache file, unless a query is still reading from it.
func discard(ctx context.Context, path string) error {
	unlock, err := lock(ctx, path, time.Hour)
	if err != nil {
		return err
	}
	defer unlock()
	_, err = removeUnused(ctx, path)
	return err
}

// removeUnused deletes a locked cache file if it has no readers. With readers, SQLite would confuse its auxiliary files
// with those of the replacement. It detects readers by leaving WAL mode, which succeeds only if there is no other
// connection.
func removeUnused(ctx context.Context, path string) (done bool, err error) {
	address := url.URL{Scheme: "file", Opaque: (&url.URL{Path: path}).EscapedPath(), RawQuery: "mode=rw"}
	db, err := sql.Open("sqlite", address.String())
	if err != nil {
		return false, err
	}
	mode := ""
	err = db.QueryRowContext(ctx, "PRAGMA journal_mode = DELETE").Scan(&mode)
	err = cmp.Or(err, db.Close())
	if ctx.Err() != nil {
		return false, ctx.Err()
	}

	code := codeOf(err)
	isBusy := code == lib.SQLITE_BUSY || code == lib.SQLITE_LOCKED
	keptMode := err == nil && mode != "delete"
	if isBusy || keptMode {
		return false, nil
	}
	return true, removeFile(path) // a corrupt file is deleted too
}

// codeOf returns SQLite's primary result code, which is the low byte of the extended one, or SQLITE_OK for other errors.
func codeOf(err error) int {
	if e, ok := errors.AsType[*driver.Error](err); ok {
		return e.Code() & 0xff
	}
	return lib.SQLITE_OK
}

func isDamaged(err error) bool {
	return slices.Contains([]int{lib.SQLITE_CORRUPT, lib.SQLITE_NOTADB}, codeOf(err))
}

// isFull reports whether err means that the cache disk or the temporary disk is full.
func isFull(err error) bool { return codeOf(err) == lib.SQLITE_FULL }

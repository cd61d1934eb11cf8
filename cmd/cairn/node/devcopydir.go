package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/internal/abspath"
	"cairn/internal/space"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// copyDir is a directory in which 'cairn dev' keeps a copy of another log. Its entries are created in this order.
type copyDir string

const (
	copyLock    = "copy.lock"   // held while a process uses the directory
	copySource  = "copied-from" // names the source, and marks the directory as a copy even while that is incomplete
	copyStaging = "staging"     // the intermediate files of copying
	copySecret  = "secret"      // the node's own secret
	copyData    = "copy"        // the node's data directory; it is renamed into place when the copy is complete
	copyToken   = "token"       // an admin token, if the log requires one
)

func (d copyDir) path(name string) string { return filepath.Join(string(d), name) }

// absolute is like path, but for use in another working directory.
func (d copyDir) absolute(name string) string {
	if path, err := abspath.Of(d.path(name)); err == nil {
		return path
	}
	return d.path(name)
}

// holdsCopy reports whether dir has a copy, which may be incomplete.
func holdsCopy(dir string) bool {
	_, err := os.Stat(copyDir(dir).path(copySource))
	return err == nil
}

// claim creates and locks the directory. It refuses one with unrelated files, which copying could overwrite or delete.
func (d copyDir) claim(source string) (io.Closer, error) {
	if within, err := filepath.Rel(source, d.absolute("")); err == nil && filepath.IsLocal(within) {
		return nil, fmt.Errorf("--data %s would write into the source: choose a directory outside it", quoted(string(d)))
	}
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(string(d))
	if err != nil {
		return nil, err
	}
	isCopy := holdsCopy(string(d))
	for _, entry := range entries {
		name := entry.Name()
		ofSystem := strings.HasPrefix(name, ".") || name == "lost+found"
		ofInterruptedClaim := name == copyLock || name == copySource+".tmp"
		if !isCopy && !ofSystem && !ofInterruptedClaim {
			return nil, fmt.Errorf("%s contains %s, and a new copy needs an empty directory: choose another one for --data", words.Printable(string(d)), words.Printable(name))
		}
	}
	lock, err := eventlog.Disk.Lock(d.path(copyLock))
	if err != nil && !errors.As(err, new(*fs.PathError)) { // the file was opened, but not locked
		return nil, fmt.Errorf("another 'cairn dev' is using %s: stop it, or choose another directory for --data: %w", words.Printable(string(d)), err)
	}
	return lock, err
}

// prepare returns nil if the directory has a complete copy of source, which it creates if necessary. An empty source
// accepts any complete copy. A complete copy is never replaced, because it may have events of its own.
func (d copyDir) prepare(ctx context.Context, a *cli.App, run Runner, source string) error {
	content, err := os.ReadFile(d.path(copySource))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	recorded := strings.TrimSuffix(string(content), "\n")
	_, err = os.Stat(d.path(copyData))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	complete := err == nil

	dir := words.Printable(string(d))
	earlier := words.Printable(cli.InputName(recorded))
	switch {
	case complete && source != "" && source != recorded:
		return fmt.Errorf("%s has a copy of %s: omit --from to open it, or choose another directory for --data", dir, earlier)
	case complete:
		fmt.Fprintf(a.Stderr, "opening the earlier copy of %s; to copy it again, delete %s first\n", earlier, dir)
	case source == "":
		return fmt.Errorf("the copy in %s is incomplete: finish it with 'cairn dev --data %s --from %s'", dir, quoted(string(d)), quoted(recorded))
	default:
		if source != recorded {
			if err := d.begin(source); err != nil {
				return err
			}
		}
		if err := d.fill(ctx, a, run, source); err != nil {
			return err
		}
	}
	return os.RemoveAll(d.path(copyStaging))
}

// begin discards an incomplete copy of another source, and records the new one.
func (d copyDir) begin(source string) error {
	if err := os.RemoveAll(d.path(copyStaging)); err != nil {
		return err
	}
	return snapshot.ReplaceFile(eventlog.Disk, d.path(copySource), []byte(source+"\n"))
}

// fill creates the node's data and its secret.
func (d copyDir) fill(ctx context.Context, a *cli.App, run Runner, source string) error {
	name := words.Printable(cli.InputName(source))
	fmt.Fprintf(a.Stderr, "copying %s into %s\n", name, words.Printable(string(d)))
	c := copier{app: a, run: run, staging: d.path(copyStaging)}
	err := c.copy(ctx, source)
	if space.IsFull(err) {
		return fmt.Errorf("copy %s: %w; --data can name a directory on another disk", name, err)
	}
	if err != nil {
		return fmt.Errorf("copy %s: %w", name, err)
	}
	if err := snapshot.ReplaceFile(eventlog.Disk, d.path(copySecret), []byte(rand.Text()+rand.Text())); err != nil {
		return err
	}
	if err := os.Rename(c.restored(), d.path(copyData)); err != nil {
		return err
	}
	return snapshot.SyncDir(eventlog.Disk, string(d))
}

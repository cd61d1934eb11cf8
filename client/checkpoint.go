package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// String returns the checkpoint in the form position@log.
func (p Checkpoint) String() string { return strconv.FormatUint(p.Position, 10) + "@" + p.Log }

// ParseCheckpoint parses the position@log format produced by [Checkpoint.String].
func ParseCheckpoint(s string) (Checkpoint, error) {
	number, log, _ := strings.Cut(s, "@")
	position, err := strconv.ParseUint(number, 10, 64)
	if err != nil || log == "" {
		return Checkpoint{}, fmt.Errorf("%.100q is not of the form position@log", s)
	}
	return Checkpoint{Log: log, Position: position}, nil
}

// CheckpointFile is a [CheckpointStore] backed by the named file, which holds one line of the form position@log. Save
// replaces the file atomically and syncs it, so a crash leaves either the old or the new checkpoint. Only one
// subscriber may use a file at a time.
type CheckpointFile string

// Load returns the checkpoint in the file, or the zero Checkpoint if the file does not exist.
func (f CheckpointFile) Load(context.Context) (Checkpoint, error) {
	b, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return Checkpoint{}, nil
	}
	if err != nil {
		return Checkpoint{}, err
	}
	p, err := ParseCheckpoint(strings.TrimSpace(string(b)))
	if err != nil {
		return Checkpoint{}, fmt.Errorf("%s has no checkpoint: %w", string(f), err)
	}
	return p, nil
}

// Save writes p to the file and syncs it to disk.
func (f CheckpointFile) Save(_ context.Context, p Checkpoint) error {
	path := string(f)
	if real, err := filepath.EvalSymlinks(path); err == nil { // replace the symlink's target, not the symlink
		path = real
	}
	next, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(next, p)
	err = errors.Join(err, next.Sync(), next.Close())
	if err == nil {
		err = os.Rename(next.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(next.Name()))
	}
	directory, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(directory.Sync(), directory.Close()) // makes the rename durable
}

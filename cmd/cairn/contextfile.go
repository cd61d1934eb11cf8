package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// contexts is the user's file of named clusters. It contains tokens.
type contexts struct {
	Current  string                  `json:"current,omitzero"` // name of the current context, if any
	Contexts map[string]savedContext `json:"contexts"`
}

// savedContext holds the connection settings and credentials for one cluster.
type savedContext struct {
	Nodes []string    `json:"nodes"`
	CA    string      `json:"ca,omitzero"` // PEM certificates, not a file name
	Token string      `json:"token,omitzero"`
	Pin   bool        `json:"pin,omitzero"`   // connect only to Nodes, not to other members
	Login *savedLogin `json:"login,omitzero"` // set if Token comes from 'cairn login'
	// TokenFile, if set, is read instead of Token. It contains a JWT that is rotated externally before it expires.
	TokenFile string `json:"token_file,omitzero"`
}

// contextsFile returns the path of the contexts file, such as ~/.config/cairn/contexts.json.
func contextsFile() (string, error) {
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("find the file with contexts: %w", err)
	}
	return filepath.Join(dir, "cairn", "contexts.json"), nil
}

func readContexts() (*contexts, error) {
	saved := &contexts{Contexts: map[string]savedContext{}}
	file, err := contextsFile()
	if err != nil { // a service may have no home directory, and then has no contexts
		return saved, nil
	}
	b, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return saved, nil
	}
	if err == nil {
		err = json.Unmarshal(b, saved)
	}
	if err != nil {
		return nil, fmt.Errorf("read the contexts in %s: %w; correct the file or remove it", file, err)
	}
	return saved, nil
}

func (c *contexts) find(name string) (savedContext, error) {
	found, ok := c.Contexts[name]
	if !ok {
		there := "there is none yet"
		if len(c.Contexts) > 0 {
			there = "there are " + strings.Join(c.names(), ", ")
		}
		return found, &usageError{path: "cairn context", msg: fmt.Sprintf("there is no context %q; %s", name, there)}
	}
	return found, nil
}

func (c *contexts) names() []string { return slices.Sorted(maps.Keys(c.Contexts)) }

// changeContexts updates the contexts file under a file lock, so that concurrent commands cannot overwrite each other's
// changes, such as a single-use refresh token.
func changeContexts(change func(*contexts) error) (err error) {
	file, err := contextsFile()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	// Create the lock file first, because Lock would make it world-readable.
	if f, err := os.OpenFile(file+".lock", os.O_CREATE|os.O_EXCL, 0o600); err == nil {
		if err := f.Close(); err != nil {
			return err
		}
	}
	lock, err := vfs.Default.Lock(file + ".lock")
	for end := time.Now().Add(lockTime); err != nil && !errors.As(err, new(*fs.PathError)) && time.Now().Before(end); {
		time.Sleep(20 * time.Millisecond)
		lock, err = vfs.Default.Lock(file + ".lock")
	}
	if err != nil {
		return fmt.Errorf("lock %s: %w", file, err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	known, err := readContexts()
	if err != nil {
		return err
	}
	if err := change(known); err != nil {
		return err
	}
	return known.write()
}

// lockTime is how long to wait for the file lock, whose holder may be contacting an identity provider.
const lockTime = 20 * time.Second

// write replaces the file atomically. Only its user can read it.
func (c *contexts) write() error {
	file, err := contextsFile()
	if err != nil {
		return err
	}
	return writeConfig(file, c)
}

// writeConfig atomically writes v as JSON to a file that only its user can read.
func writeConfig(file string, v any) error {
	if linked, err := filepath.EvalSymlinks(file); err == nil {
		file = linked // replace the symlink's target, not the symlink itself
	}
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return replacePrivate(file, append(b, '\n'))
}

// replacePrivate atomically writes a file with mode 0600.
func replacePrivate(file string, content []byte) error {
	made, err := os.CreateTemp(filepath.Dir(file), "."+filepath.Base(file)+"-*") // CreateTemp uses mode 0600
	if err != nil {
		return err
	}
	_, err = made.Write(content)
	if err = errors.Join(err, made.Sync(), made.Close()); err == nil {
		err = os.Rename(made.Name(), file)
	}
	if err != nil {
		return errors.Join(err, os.Remove(made.Name()))
	}
	return nil
}

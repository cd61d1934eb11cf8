package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"cairn/cmd/cairn/textfile"
)

// Contexts is the user's file of named clusters. It contains tokens.
type Contexts struct {
	Current  string                  `json:"current,omitzero"` // name of the current context, if any
	Contexts map[string]SavedContext `json:"contexts"`
}

// SavedContext holds the connection settings and credentials for one cluster.
type SavedContext struct {
	Nodes []string    `json:"nodes"`
	CA    string      `json:"ca,omitzero"` // PEM certificates, not a file name
	Token string      `json:"token,omitzero"`
	Pin   bool        `json:"pin,omitzero"`   // connect only to Nodes, not to other members
	Login *SavedLogin `json:"login,omitzero"` // set if Token comes from 'cairn login'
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

// ReadContexts reads the user's contexts. A missing file is treated as empty.
func ReadContexts() (*Contexts, error) {
	saved := &Contexts{Contexts: map[string]SavedContext{}}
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

// Find returns the named context, or a usage error that lists the existing ones.
func (c *Contexts) Find(name string) (SavedContext, error) {
	found, ok := c.Contexts[name]
	if !ok {
		hint := "there is none yet"
		if len(c.Contexts) > 0 {
			hint = "there are " + strings.Join(c.Names(), ", ")
		}
		return found, &UsageError{path: "cairn context", msg: fmt.Sprintf("there is no context %q; %s", name, hint)}
	}
	return found, nil
}

// Names returns the sorted names of the contexts.
func (c *Contexts) Names() []string { return slices.Sorted(maps.Keys(c.Contexts)) }

// ChangeContexts updates the contexts file under a file lock, so that concurrent commands cannot overwrite each other's
// changes, such as a single-use refresh token.
func ChangeContexts(change func(*Contexts) error) (err error) {
	file, err := contextsFile()
	if err != nil {
		return err
	}
	lock, err := lockContexts(file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	known, err := ReadContexts()
	if err != nil {
		return err
	}
	if err := change(known); err != nil {
		return err
	}
	return known.write()
}

// lockContexts takes the lock of the contexts file, and waits up to lockTime for another command to release it.
func lockContexts(file string) (io.Closer, error) {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return nil, err
	}
	// Create the lock file first, because Lock would make it world-readable.
	if f, err := os.OpenFile(file+".lock", os.O_CREATE|os.O_EXCL, 0o600); err == nil {
		if err := f.Close(); err != nil {
			return nil, err
		}
	}

	lock, err := vfs.Default.Lock(file + ".lock")
	for end := time.Now().Add(lockTime); err != nil && !errors.As(err, new(*fs.PathError)) && time.Now().Before(end); {
		time.Sleep(20 * time.Millisecond)
		lock, err = vfs.Default.Lock(file + ".lock")
	}
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", file, err)
	}
	return lock, nil
}

// lockTime is how long to wait for the file lock, whose holder may be contacting an identity provider.
const lockTime = 20 * time.Second

// write replaces the file atomically. Only its user can read it.
func (c *Contexts) write() error {
	file, err := contextsFile()
	if err != nil {
		return err
	}
	return WriteConfig(file, c)
}

// WriteConfig atomically writes v as JSON to a file that only its user can read.
func WriteConfig(file string, v any) error {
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
	return textfile.ReplacePrivate(file, append(b, '\n'))
}

// CompleteContext provides shell completion for context names.
func CompleteContext(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	known, err := ReadContexts()
	if err != nil || len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return known.Names(), cobra.ShellCompDirectiveNoFileComp
}

package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/proof"
)

// knownLogs is the file of keys and tree heads saved by earlier runs of 'cairn verify'. It can be copied to another
// machine to verify there.
type knownLogs struct {
	path string
	Logs map[string]knownLog `json:"logs"` // keyed by log ID
}

// knownLog holds the trusted keys and the last verified tree head of one log.
type knownLog struct {
	Keys []client.NodeKey `json:"keys"`          // public keys of the nodes that sign the tree heads
	Head string           `json:"head,omitzero"` // latest verified signed tree head
	Seen string           `json:"seen,omitzero"` // time at which Head was verified
}

// openKnown reads the file of known keys and heads. A missing file is treated as empty.
func openKnown(path string) (*knownLogs, error) {
	if path == "" {
		dir, err := os.UserConfigDir()
		if err != nil {
			return nil, fmt.Errorf("name a file with --known: %w", err)
		}
		path = filepath.Join(dir, "cairn", "known.json")
	}
	k := &knownLogs{path: path}
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, k)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if k.Logs == nil {
		k.Logs = map[string]knownLog{}
	}
	return k, nil
}

// keys returns the keys that sign heads of a log. Nodes of a log that was restored or recovered
// from it also have keys for it.
func (k *knownLogs) keys(log string) []client.NodeKey {
	if keys := k.Logs[log].Keys; len(keys) > 0 {
		return keys
	}
	var keys []client.NodeKey
	for _, l := range k.Logs {
		for _, key := range l.Keys {
			if strings.HasPrefix(key.Key, proof.Origin(log)+"+") && !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

func (k *knownLogs) store(log string, now knownLog) error {
	k.Logs[log] = now
	return cli.WriteConfig(k.path, k)
}

// verifiers returns keys in the form that proof.Open takes.
func verifiers(keys []client.NodeKey) []string {
	list := make([]string, len(keys))
	for i, k := range keys {
		list[i] = k.Key
	}
	return list
}

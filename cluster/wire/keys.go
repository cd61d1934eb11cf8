package wire

import (
	"cmp"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/jsonsum"
	"cairn/snapshot"
)

// Keys is the keyring with which nodes authenticate each other. One key is derived from each cluster secret. During a
// secret rotation there are several: a node accepts connections with any of them, and dials with the active one.
//
// The keys are persisted, because after a restart the secret file may contain a new secret that the other nodes do not
// know yet. A secret cannot be recovered from its stored key.
//
// A nil *Keys represents a cluster without a secret. Keys is safe for concurrent use.
type Keys struct {
	file    string // path where the keys are persisted; "" keeps them in memory only
	changed func() // notifies the network that connections may use outdated keys; nil until the network is open
	mu      sync.Mutex
	ring    []*key // all valid keys, including used and newest; mu guards all three fields
	used    *key
	newest  *key // key of the most recently loaded secret
}

const gossipKeyBytes = 32 // AES-256

// key is the key material derived from one cluster secret.
type key struct {
	Name   string `json:"name"`   // public identifier of the key
	Seed   []byte `json:"seed"`   // private key of the CA that signs certificates
	Gossip []byte `json:"gossip"` // AES-256 key for gossip encryption

	secret []byte // the raw secret, needed for nodes that predate cluster version 3; nil if the key was loaded from disk
	own    identityCard
}

// storedKeys is the JSON format of the key file.
type storedKeys struct {
	Used string `json:"used"`
	Keys []*key `json:"keys"`
}

// newKey derives a key from a secret. issue adds the certificate.
func newKey(secret []byte) *key {
	derive := func(use string, size int) []byte {
		b, err := hkdf.Key(sha256.New, secret, nil, use, size)
		if err != nil { // only in FIPS mode, for a secret that is too short
			panic("cluster: derive a key: " + err.Error())
		}
		return b
	}
	return &key{
		Name: hex.EncodeToString(derive("cairn secret name v1", 4)), Seed: derive("cairn node CA v1", ed25519.SeedSize),
		Gossip: derive("cairn gossip key v1", gossipKeyBytes), secret: secret,
	}
}

// OpenKeys loads the stored keys and adds the key of secret. It returns nil if secret is empty. The previously active
// key stays active until Use is called.
func OpenKeys(file string, secret []byte) (*Keys, error) {
	if len(secret) == 0 {
		if file != "" { // discard stale keys: a secret added later must be set on all nodes together, not rotated in
			if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, err
			}
		}
		return nil, nil
	}
	k := &Keys{file: file}
	if err := k.load(); err != nil {
		return nil, fmt.Errorf("read the keys of earlier secrets: %w (if the file is corrupt, delete it: the node then uses only its current secret)", err)
	}
	_, err := k.Learn(secret)
	return k, err
}

func (k *Keys) load() error {
	if k.file == "" {
		return nil
	}
	b, err := os.ReadFile(k.file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var stored storedKeys
	if err := json.Unmarshal(jsonsum.Check(b), &stored); err != nil {
		return fmt.Errorf("%s: %w", k.file, err)
	}
	for _, one := range stored.Keys {
		if len(one.Seed) != ed25519.SeedSize || len(one.Gossip) != gossipKeyBytes {
			return fmt.Errorf("%s: key %s is incomplete", k.file, one.Name)
		}
		if err := one.issue(); err != nil {
			return err
		}
		k.ring = append(k.ring, one)
		if one.Name == stored.Used {
			k.used = one
		}
	}
	return nil
}

// changeLocked persists a new keyring before activating it, because the node must still have every key that it
// announced after a restart.
func (k *Keys) changeLocked(ring []*key, used *key) error {
	if k.file != "" {
		b, err := json.Marshal(storedKeys{used.Name, ring})
		if err == nil {
			err = snapshot.ReplaceFile(vfs.Default, k.file, jsonsum.Add(b))
		}
		if err != nil {
			return fmt.Errorf("store the keys of the cluster's secret: %w", err)
		}
	}
	k.ring, k.used = ring, used
	return nil
}

// Learn adds the key of secret to the keyring as the newest key, and reports whether the newest key changed.
func (k *Keys) Learn(secret []byte) (another bool, err error) {
	next := newKey(secret)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.newest != nil && k.newest.Name == next.Name {
		return false, nil
	}
	if err := next.issue(); err != nil {
		return false, err
	}
	ring := slices.Clone(k.ring)
	used := k.used
	if i := slices.IndexFunc(ring, func(o *key) bool { return o.Name == next.Name }); i < 0 {
		ring = append(ring, next)
	} else { // replace the key loaded from disk, which lacks the raw secret
		if used == ring[i] {
			used = next
		}
		ring[i] = next
	}
	if err := k.changeLocked(ring, cmp.Or(used, next)); err != nil {
		return false, err
	}
	k.newest = next
	return true, nil
}

// Use makes the newest key the active one. All other nodes must already know it.
func (k *Keys) Use() error {
	return k.update(func() error { return k.changeLocked(k.ring, k.newest) })
}

// Retire drops all keys except the newest, and closes the connections that use them. All other nodes must already use
// the newest key.
func (k *Keys) Retire() error {
	return k.update(func() error { return k.changeLocked([]*key{k.newest}, k.newest) })
}

func (k *Keys) update(change func() error) error {
	k.mu.Lock()
	err := change()
	changed := k.changed
	k.mu.Unlock()
	if err == nil && changed != nil {
		changed()
	}
	return err
}

// Names returns the names of the active and the newest key, and the number of valid keys. The names are empty if there
// is no secret.
func (k *Keys) Names() (used, newest string, valid int) {
	if k == nil {
		return "", "", 0
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.used.Name, k.newest.Name, len(k.ring)
}

// Gossip returns the keys for the gossip, the one in use first.
func (k *Keys) Gossip() [][]byte {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	all := [][]byte{k.used.Gossip}
	for _, o := range k.ring {
		if o != k.used {
			all = append(all, o.Gossip)
		}
	}
	return all
}

// current returns the key in use, nil if there is none.
func (k *Keys) current() *key {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.used
}

// named returns the valid key with a name, nil if there is none.
func (k *Keys) named(name string) *key {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, o := range k.ring {
		if o.Name == name {
			return o
		}
	}
	return nil
}

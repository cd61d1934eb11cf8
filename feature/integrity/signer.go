package integrity

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"sync"

	"golang.org/x/mod/sumdb/note"

	"cairn/fsm"
	"cairn/proof"
)

// signer signs tree heads. It never signs two different roots for the same size with one key, even across crashes:
//
//   - It signs only applied, and therefore committed, events.
//   - It persists the largest signed tree head before returning a signature.
//   - Before signing, it checks that its tree still matches that head, which determines all smaller heads.
//
// If its file is lost, corrupt or belongs to another server, it cannot know what it has signed, so it generates a new key.
type signer struct {
	machine *fsm.Machine
	memory  SignerMemory

	mu   sync.Mutex // held while a tree head is signed
	file signerFile // guarded by mu; mirrors the file on disk
}

// SignerMemory persists the signer's state. *datadir.Dir implements it.
type SignerMemory interface {
	Signer() []byte
	SetSigner(b []byte) error // durable when it returns nil
}

// signerFile is the signer's persistent state.
type signerFile struct {
	Server string `json:"server"`         // the server that has this key
	Seed   []byte `json:"seed"`           // seed of the Ed25519 private key
	Log    string `json:"log,omitzero"`   // ID of the log that Size and Root refer to
	Size   uint64 `json:"size,omitzero"`  // size of the largest signed tree head
	Root   []byte `json:"root,omitempty"` // root hash of the largest signed tree head

	Known map[string][]byte `json:"known,omitempty"` // public keys of all known servers
}

// newSigner returns a signer with the key that memory has stored, or with a new one.
func newSigner(machine *fsm.Machine, memory SignerMemory, server string) (*signer, error) {
	s := &signer{machine: machine, memory: memory}
	var stored signerFile
	readable := json.Unmarshal(memory.Signer(), &stored) == nil
	if readable && stored.Server == server && len(stored.Seed) == ed25519.SeedSize {
		s.file = stored
		return s, nil
	}
	next := signerFile{Server: server, Seed: make([]byte, ed25519.SeedSize), Known: maps.Clone(stored.Known)}
	_, _ = rand.Read(next.Seed) // never fails
	if next.Known == nil {
		next.Known = map[string][]byte{}
	}
	next.Known[server] = ed25519.NewKeyFromSeed(next.Seed).Public().(ed25519.PublicKey)
	return s, s.writeLocked(next)
}

func (s *signer) writeLocked(w signerFile) error {
	b, err := json.Marshal(w)
	if err == nil {
		err = s.memory.SetSigner(b)
	}
	if err != nil {
		return fmt.Errorf("persist the signer's state: %w", err)
	}
	s.file = w
	return nil
}

// signed is a tree head with signatures.
type signed struct {
	proof.Head
	note []byte            // the signed note, possibly including other signers' signatures
	key  ed25519.PublicKey // this node's public key
}

// sign signs the tree head for the first size events, or for all applied events if size is 0. It first waits until this
// node has applied all events that it has ever signed.
func (s *signer) sign(ctx context.Context, size uint64) (*signed, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	view, err := s.viewLocked(ctx)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	if size == 0 {
		size = view.Position()
	}

	// The tree stores one hash per block of 256 events. The hash of a partial block is computed from the segments, so
	// check that they have not been modified on disk.
	const block = 256
	blockEnd := (size + block - 1) / block * block
	if size < blockEnd && blockEnd <= view.Position() {
		changed, err := s.machine.BlockChanged(blockEnd)
		if changed || err != nil {
			return nil, cmp.Or(err, error(&proof.ChangedError{Size: blockEnd}))
		}
	}

	root, err := view.Root(size)
	if err != nil {
		return nil, err
	}
	next := s.file
	if next.Log != view.LogID() || next.Size < size {
		next.Log = view.LogID()
		next.Size = size
		next.Root = root
		if err := s.writeLocked(next); err != nil {
			return nil, err
		}
	}

	head := &signed{Head: proof.Head{Log: view.LogID(), Size: size, Root: [32]byte(root)}}
	key := ed25519.NewKeyFromSeed(s.file.Seed)
	head.key = key.Public().(ed25519.PublicKey)
	noteSigner, err := proof.NewSigner(head.Log, key)
	if err != nil {
		return nil, err
	}
	head.note, err = note.Sign(&note.Note{Text: head.Text()}, noteSigner)
	return head, err
}

// attest signs a text with this node's key. The text cannot be mistaken for a signed tree head, whose second line is just a number.
func (s *signer) attest(text string) (string, error) {
	s.mu.Lock()
	key := ed25519.NewKeyFromSeed(s.file.Seed)
	s.mu.Unlock()
	by, err := proof.NewSigner(s.machine.LogID(), key)
	if err != nil {
		return "", err
	}
	signed, err := note.Sign(&note.Note{Text: text}, by)
	return string(signed), err
}

// viewLocked returns a view that includes all events this node has signed, after checking that they still match the
// signed root.
func (s *signer) viewLocked(ctx context.Context) (*fsm.View, error) {
	least := uint64(1) // a log has an id once it has an event
	if s.file.Log == s.machine.LogID() {
		least = max(least, s.file.Size)
	}
	if err := s.machine.WaitPosition(ctx, least); err != nil {
		return nil, err
	}
	v := s.machine.View(0)
	if s.file.Log != v.LogID() {
		return v, nil
	}
	root, err := v.Root(s.file.Size)
	if err == nil && !bytes.Equal(root, s.file.Root) {
		err = &proof.ChangedError{Size: s.file.Size}
	}
	if err != nil {
		v.Close()
		return nil, err
	}
	return v, nil
}

// keys returns the public keys of all known servers, including this one.
func (s *signer) keys() map[string][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.file.Known)
}

// server returns the ID of the server that owns the signing key.
func (s *signer) server() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.file.Server
}

// learn persists another server's public key.
func (s *signer) learn(server string, key []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if bytes.Equal(s.file.Known[server], key) || server == s.file.Server {
		return nil
	}
	w := s.file
	w.Known = maps.Clone(w.Known)
	w.Known[server] = key
	return s.writeLocked(w)
}

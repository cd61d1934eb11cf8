package proof

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	checkpoint "github.com/transparency-dev/formats/log"
	"golang.org/x/mod/sumdb/note"
)

const originPrefix = "cairn/"

// Origin returns the origin line that identifies a log in its tree heads. It is also the name of the signing keys.
func Origin(logID string) string { return originPrefix + logID }

// Head is the root of the Merkle tree over the first Size events of a log.
type Head struct {
	Log  string // log ID
	Size uint64
	Root [sha256.Size]byte
}

// Text returns the head in C2SP checkpoint format, which is the text that nodes sign.
func (h Head) Text() string {
	return string(checkpoint.Checkpoint{Origin: Origin(h.Log), Size: h.Size, Hash: h.Root[:]}.Marshal())
}

// ParseHead parses the output of Head.Text. It rejects non-canonical encodings.
func ParseHead(text string) (Head, error) {
	var c checkpoint.Checkpoint
	if _, err := c.Unmarshal([]byte(text)); err != nil {
		return Head{}, err
	}
	log, ok := strings.CutPrefix(c.Origin, originPrefix)
	if !ok || len(c.Hash) != sha256.Size {
		return Head{}, fmt.Errorf("%q is not the name of a Cairn log", c.Origin)
	}
	h := Head{Log: log, Size: c.Size, Root: [sha256.Size]byte(c.Hash)}
	if h.Text() != text {
		return Head{}, errors.New("the head is not in canonical form")
	}
	return h, nil
}

// VerifierKey returns a node's public key in the format of signed notes: name+hash+base64.
func VerifierKey(logID string, public ed25519.PublicKey) (string, error) {
	return note.NewEd25519VerifierKey(Origin(logID), public)
}

// NewSigner returns a signer for the tree heads of a log.
func NewSigner(logID string, key ed25519.PrivateKey) (note.Signer, error) {
	verifier, err := VerifierKey(logID, key.Public().(ed25519.PublicKey))
	if err != nil {
		return nil, err
	}
	v, err := note.NewVerifier(verifier)
	return signer{v, key}, err
}

// signer is a note.Signer that takes its name and key hash from the embedded verifier.
type signer struct {
	note.Verifier
	key ed25519.PrivateKey
}

// Sign returns the signature of a note's text.
func (s signer) Sign(text []byte) ([]byte, error) { return ed25519.Sign(s.key, text), nil }

// Opened is a tree head with at least one valid signature from a trusted key.
type Opened struct {
	Head
	Signers []string // trusted keys that signed the head
	Others  int      // number of signatures by other keys
}

// Open parses and verifies a signed tree head. It fails if none of the given keys has signed it, or if a signature by
// one of them is invalid.
func Open(signed []byte, keys []string) (Opened, error) {
	var verifiers []note.Verifier
	for _, key := range keys {
		v, err := note.NewVerifier(key)
		if err != nil {
			return Opened{}, fmt.Errorf("key %q: %w", key, err)
		}
		verifiers = append(verifiers, v)
	}
	n, err := note.Open(signed, note.VerifierList(verifiers...))
	if err != nil {
		return Opened{}, err
	}
	h, err := ParseHead(n.Text)
	if err != nil {
		return Opened{}, err
	}
	o := Opened{Head: h, Others: len(n.UnverifiedSigs)}
	for _, s := range n.Sigs {
		i := slices.IndexFunc(verifiers, func(v note.Verifier) bool { return v.Name() == s.Name && v.KeyHash() == s.Hash })
		o.Signers = append(o.Signers, keys[i])
	}
	return o, nil
}

// Unsigned reads a signed head without verifying the signatures.
func Unsigned(signed []byte) (Head, error) {
	end := bytes.LastIndex(signed, []byte("\n\n"))
	if end < 0 {
		return Head{}, errors.New("the head has no signatures")
	}
	return ParseHead(string(signed[:end+1]))
}

// ChangedError reports that a node's Merkle tree no longer matches a tree head that the node signed earlier.
type ChangedError struct{ Size uint64 }

func (e *ChangedError) Error() string {
	return fmt.Sprintf("the first %d events are not those of which this node has signed a tree head", e.Size)
}

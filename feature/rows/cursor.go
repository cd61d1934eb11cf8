package rows

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
)

// CursorPrefix distinguishes a cursor from a row key.
const CursorPrefix = "cairn-index."

// cursors converts between index entries or row keys and page cursors. A cursor is encrypted, because applications pass it to their
// users, and its entry may hold the fields of a row that the page's condition excluded. It is valid on every node, and in
// every generation in which the index has the same fields.
type cursors struct {
	cipher.AEAD
	other cipher.AEAD // opens the cursors that were issued at another cluster version
}

// cursorsOf derives the key from the random salt of the first event in '$projections'. All nodes and restored copies share
// it, and a team's token cannot read it. Earlier cluster versions use the log's first event, which any reader can fetch.
func (rd *Reader) cursorsOf(v *fsm.View) (*cursors, error) {
	c := rd.cursors.Load()
	if c == nil {
		defined, err := v.StoredAt(event.StreamProjections, 1)
		if err != nil {
			return nil, err
		}
		secret, secretErr := cipherOf(v, defined.Position)
		legacy, legacyErr := cipherOf(v, 1)
		if err := errors.Join(secretErr, legacyErr); err != nil {
			return nil, err
		}
		c = &cursors{secret, legacy}
		rd.cursors.Store(c)
	}
	if rd.m.ClusterVersion() < event.ClusterVersionSecretCursors {
		return &cursors{c.other, c.AEAD}, nil
	}
	return c, nil
}

// cipherOf returns a cipher whose key is derived from the salt of an event.
func cipherOf(v *fsm.View, position uint64) (cipher.AEAD, error) {
	record, err := v.Record(position)
	if err != nil {
		return nil, err
	}
	key := sha256.Sum256(slices.Concat([]byte("cairn index cursor"), record.Salt[:]))
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// after returns the cursor with which a scan continues after an entry.
func (c *cursors) after(s *projection.Scan, entry []byte) string {
	return c.seal(entry[len(s.Equal):], s.Identity())
}

// resume moves a scan past a cursor, which is "" for the first page.
func (c *cursors) resume(s *projection.Scan, cursor string) error {
	if cursor == "" {
		return nil
	}
	entry, ok := c.open(cursor, s.Identity())
	if !ok {
		return &projection.QueryError{Parameter: "after", Reason: "is not the next value of a page with this index and match: start again without it"}
	}
	s.Pass(slices.Concat(s.Equal, entry))
	return nil
}

// keyIdentity binds the cursor of a listing in key order to its projection. No projection.Scan has this identity.
func keyIdentity(r *generationReader) []byte { return []byte("keys of " + r.gen.Name) }

// sealKey returns the cursor with which a listing in key order continues after a key.
func (rd *Reader) sealKey(r *generationReader, key string) (string, error) {
	c, err := rd.cursorsOf(r.view)
	if err != nil {
		return "", err
	}
	return c.seal([]byte(key), keyIdentity(r)), nil
}

// openKey returns the key in a result of sealKey.
func (rd *Reader) openKey(r *generationReader, cursor string) (string, error) {
	c, err := rd.cursorsOf(r.view)
	if err != nil {
		return "", err
	}
	key, ok := c.open(cursor, keyIdentity(r))
	if !ok {
		return "", &projection.QueryError{Parameter: "after", Reason: "is the cursor of an index or of another projection: pass the same index and match as for the previous page"}
	}
	return string(key), nil
}

func (c *cursors) seal(content, identity []byte) string {
	return CursorPrefix + base64.RawURLEncoding.EncodeToString(c.Seal(nil, nil, content, identity))
}

func (c *cursors) open(cursor string, identity []byte) (content []byte, ok bool) {
	sealed, malformed := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(cursor, CursorPrefix))
	content, err := c.Open(nil, nil, sealed, identity)
	if err != nil {
		content, err = c.other.Open(nil, nil, sealed, identity)
	}
	return content, malformed == nil && err == nil
}

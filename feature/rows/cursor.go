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

// CursorPrefix distinguishes the cursor of an index from a row key.
const CursorPrefix = "cairn-index."

// cursors converts between index entries and page cursors. A cursor is encrypted, because applications pass it to their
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
	return CursorPrefix + base64.RawURLEncoding.EncodeToString(c.Seal(nil, nil, entry[len(s.Equal):], s.Identity()))
}

// resume moves a scan past a cursor, which is "" for the first page.
func (c *cursors) resume(s *projection.Scan, cursor string) error {
	if cursor == "" {
		return nil
	}
	sealed, malformed := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(cursor, CursorPrefix))
	entry, err := c.Open(slices.Clone(s.Equal), nil, sealed, s.Identity())
	if err != nil {
		entry, err = c.other.Open(slices.Clone(s.Equal), nil, sealed, s.Identity())
	}
	if malformed != nil || err != nil {
		return &projection.QueryError{Parameter: "after", Reason: "is not the next value of a page with this index and match: start again without it"}
	}
	s.Pass(entry)
	return nil
}

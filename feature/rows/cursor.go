package rows

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"

	"cairn/fsm"
	"cairn/fsm/projection"
)

// CursorPrefix distinguishes the cursor of an index from a row key.
const CursorPrefix = "cairn-index."

// cursors converts between index entries and page cursors. A cursor is encrypted, because applications pass it to their
// users, and its entry may hold the fields of a row that the page's condition excluded. It is valid on every node, and in
// every generation in which the index has the same fields.
type cursors struct{ cipher.AEAD }

// cursorsOf derives the key from the random salt of the first event, which all nodes and all restored copies share.
func (rd *Reader) cursorsOf(v *fsm.View) (*cursors, error) {
	if c := rd.cursors.Load(); c != nil {
		return c, nil
	}
	first, err := v.Record(1)
	if err != nil {
		return nil, err
	}
	key := sha256.Sum256(slices.Concat([]byte("cairn index cursor"), first.Salt[:]))
	block, _ := aes.NewCipher(key[:]) // neither call can fail with a key of this size
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	rd.cursors.Store(&cursors{aead})
	return &cursors{aead}, nil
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
	if malformed != nil || err != nil {
		return &projection.QueryError{Parameter: "after", Reason: "is not the next value of a page with this index and match: start again without it"}
	}
	s.Pass(entry)
	return nil
}

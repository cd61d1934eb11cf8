package access

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"strconv"
	"strings"
)

const prefix = "cairn_"

// letters is a base32 encoding without punctuation, so that a double click selects a whole token.
var letters = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// Secret is the random part of a token.
type Secret string

// NewSecret returns 256 random bits.
func NewSecret() Secret {
	var b [32]byte
	_, _ = rand.Read(b[:]) // never returns an error: crypto/rand crashes the process instead
	return Secret(letters.EncodeToString(b[:]))
}

// Hash returns the hash that is stored in the log.
func (s Secret) Hash() []byte {
	sum := sha256.Sum256([]byte(s))
	return sum[:]
}

// Token returns the complete token, which clients send.
func (s Secret) Token(number uint64) string {
	return prefix + strconv.FormatUint(number, 10) + "_" + string(s)
}

// Split returns number and secret of a token. Tokens signed by an operator have no number.
func Split(token string) (number uint64, secret Secret, ok bool) {
	rest, ours := strings.CutPrefix(token, prefix)
	digits, text, whole := strings.Cut(rest, "_")
	number, err := strconv.ParseUint(digits, 10, 64)
	return number, Secret(text), ours && whole && err == nil
}

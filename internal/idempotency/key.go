// Package idempotency derives event IDs from an append's Idempotency-Key header.
//
// The header's value is a quoted string (RFC 8941), but many clients send a bare key. Up to cluster version 3, the
// quotes were treated as part of the key, so the first event of an append with the key "k" got the ID `"k"/0`. Later
// versions use k/0, and treat the two IDs as equal.
package idempotency

import (
	"strconv"
	"strings"
)

var (
	escape   = strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	unescape = strings.NewReplacer(`\\`, `\`, `\"`, `"`)
)

// Unquote returns the key in a header. A value that is not in quotes is the key itself.
func Unquote(value string) string {
	if len(value) < 2 || value[0] != '"' || value[len(value)-1] != '"' {
		return value
	}
	inner := value[1 : len(value)-1]
	if key := unescape.Replace(inner); escape.Replace(key) == inner {
		return key
	}
	return value
}

// ID returns the ID of the event at the zero-based index in an append with the given key.
func ID(key string, index int) string { return key + "/" + strconv.Itoa(index) }

// Other converts an event ID between its quoted and unquoted spellings, in either direction. It returns "" if id cannot
// have been derived from a key.
func Other(id string, index int) string {
	key, made := strings.CutSuffix(id, "/"+strconv.Itoa(index))
	if !made || key == "" {
		return ""
	}
	if inner := Unquote(key); inner != key {
		return ID(inner, index)
	}
	return ID(`"`+escape.Replace(key)+`"`, index)
}

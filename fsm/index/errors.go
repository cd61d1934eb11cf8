package index

import (
	"errors"
	"fmt"
)

// ErrClosed is returned by all methods of an Index and its Views after Close.
var ErrClosed = errors.New("index: closed")

// CorruptError reports an invalid index record. Corruption of Pebble's own files is reported as a Pebble error instead,
// and is also passed to Options.OnError.
type CorruptError struct {
	Key    []byte // the record's key, as in format.go
	Reason string
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("index: record %q is corrupt: %s", e.Key, e.Reason)
}

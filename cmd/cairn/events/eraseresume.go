package events

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"cairn/client"
	"cairn/cmd/cairn/textfile"
	"cairn/event"
)

// setKey chooses the idempotency key of an erasure by row, and keeps it in a private file until the command succeeds.
//
// Nodes cannot tell an erased row from a mistyped one. They must not store its key, not even as a hash, because anyone could
// test guesses against it. A matching reason is no proof either, so only this file lets a repeated command report success.
func (f *eraseFlags) setKey(p *client.ErasurePlan) error {
	if f.Row == "" {
		return nil
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return err
	}
	name := sha256.Sum256(fmt.Appendf(nil, "%q", []any{p.Log, f.Projection, f.Row, f.Reason, f.Streams, f.Tags}))
	f.keyFile = filepath.Join(dir, "cairn", fmt.Sprintf("erasure-%x", name[:16]))
	if p.Events == 0 {
		saved, _ := os.ReadFile(f.keyFile) // without a key, the node reports that there are no such events
		f.Key = string(saved)
		return nil
	}
	f.Key = event.NewID()
	return errors.Join(os.MkdirAll(filepath.Dir(f.keyFile), 0o700), textfile.ReplacePrivate(f.keyFile, []byte(f.Key)))
}

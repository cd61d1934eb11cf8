package client

import (
	"cairn/client/api"
	"cairn/event"
)

// ReactionID returns a deterministic ID for an event that a handler appends in reaction to e. name identifies the
// handler, and n numbers the events of one reaction from 0.
//
// Deterministic IDs make a handler idempotent, so it can simply run again after a crash. If it produces the same
// events, the append is deduplicated. If it produces different ones, the append is rejected with an error that
// satisfies [IsIDReused]. Always append to the same stream, because event IDs are unique only within a stream.
//
// The ID depends on the stream and ID of e rather than on its position, which may refer to a different event after a
// restore from backup. It is the base64url-encoded SHA-256 hash of e.Stream, e.ID and name, each prefixed with its
// length as a big-endian uint64, followed by n as a big-endian uint64.
func ReactionID(e *event.Event, name string, n int) string {
	return api.DerivedID(e.Stream, e.ID, name, uint64(n))
}

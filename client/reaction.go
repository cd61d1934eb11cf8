package client

import (
	"cairn/client/api"
	"cairn/event"
)

// ReactionID returns an id for an event that a program appends in reaction to e. name names the
// program's reaction, and n numbers its events from 0.
//
// The same arguments always give the same id. So a program that crashed and does not know whether it
// has reacted can simply react again. If the events are the same as the first time, the append changes
// nothing. Otherwise it is refused, and IsIDReused holds for the error. Always append to the same
// stream, because ids are unique within a stream only.
//
// The id depends on the stream and the id of e, not on its position, which may be another event after a
// restore from a backup. It is the base64url form of the SHA-256 over e.Stream, e.ID and name, each
// after its length as 8 bytes in big endian, and then n as 8 bytes.
func ReactionID(e *event.Event, name string, n int) string {
	return api.DerivedID(e.Stream, e.ID, name, uint64(n))
}

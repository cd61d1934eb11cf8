// Package removed tracks erased events, deleted events and stream expiry rules.
//
// Erasures, Deletions and Expiry are immutable values derived from the '$erasures' and '$deletions' streams. With returns a
// copy with one more event applied, and nil represents a log without such events. They are safe for concurrent reads, and
// each value is a snapshot as of one position.
//
// An erasure or deletion first only hides data. A later event, the wipe permit, allows nodes to remove the payloads from
// their files. Package event and the stored events call a wipe permit a "release".
//
// The package only keeps this state. Package fsm accepts or rejects the events, and package removal plans erasures and
// deletions and carries them out.
package removed

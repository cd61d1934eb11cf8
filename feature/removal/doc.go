// Package removal implements payload erasure (for GDPR requests), stream deletion and stream expiry.
//
// All three follow the same steps, which ERASURE.md and DELETION.md explain:
//
//  1. Plan. Planner.PlanErasure, PlanDeletion or the Expirer's ExpirySearch selects the events, and the resulting commands
//     are proposed. The Remover does both for a client's request.
//  2. Hide. Package fsm applies the commands. From then on, no read returns the data.
//  3. Permit. Once no projection needs the payloads, the leader appends a wipe permit. For deleted events, it first stores
//     their extracts, which are the fields that projections read (extraction.go).
//  4. Wipe. Each node's Eraser removes the permitted payloads from the node's files.
//
// Stored events and the API call a wipe permit a "release", as in "erasures-released" and "deletions-released".
//
// Planning is read-only and safe for concurrent use. A plan may be stale when it is proposed, so package fsm validates it
// again.
package removal

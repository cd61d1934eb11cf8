// Package removal implements payload erasure (for GDPR requests), stream deletion and stream expiry.
//
// All three follow the same steps, which ERASURE.md and DELETION.md explain:
//
//  1. Planner.PlanErasure, PlanDeletion or the Expirer's ExpirySearch selects the events, and the resulting commands
//     are proposed. The Remover does both for a client's request.
//  2. Package fsm applies the commands. From then on, no read returns the data.
//  3. Once no projection needs the payloads, the leader releases them, which permits their physical removal. For
//     deleted events, it first stores the fields that projections read (extraction.go).
//  4. Each node's Eraser overwrites the released payloads in the node's files.
//
// Planning is read-only and safe for concurrent use. A plan may be stale when it is proposed, so package fsm validates
// it again.
package removal

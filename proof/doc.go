// Package proof lets a party that does not trust the nodes verify that an event is in the log. It encodes and verifies
// signed Merkle tree heads, inclusion and consistency proofs, and receipts. It uses the C2SP formats (signed-note,
// tlog-checkpoint and tlog-proof), which other transparency log tools can read. examples/verifier/verify.py documents
// exactly which bytes are hashed.
//
// The package has no global state, and the caller chooses which keys to trust. Nodes use it to sign, and the CLI uses
// it to verify.
package proof

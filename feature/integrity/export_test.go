package integrity

import (
	"context"
	"crypto/ed25519"
	"log/slog"

	"cairn/fsm"
)

// This file exports internals to the tests that run nodes. Those tests are in an external package to avoid an import cycle.

const ScrubPiece = scrubPiece

type (
	Signer = signer
	Signed = signed
)

var NewSigner = newSigner

func (s *signer) Sign(ctx context.Context, size uint64) (*signed, error) { return s.sign(ctx, size) }
func (s *signer) File() *signerFile                                      { return &s.file }

func (s *signed) Key() ed25519.PublicKey { return s.key }
func (s *signed) Note() []byte           { return s.note }

func (h *Heads) Signer() *signer  { return h.signer }
func (h *Heads) ForgetWitnesses() { clear(h.witnesses.signed) }

// NewComparer returns a comparer of Merkle roots that has no background loop and no peers.
func NewComparer(m *fsm.Machine, logger *slog.Logger) *Comparer {
	return &Comparer{Heads: &Heads{machine: m, logger: logger}}
}

func (c *Comparer) Confirm(ctx context.Context) error { return c.confirm(ctx) }
func (c *Comparer) Suspect() uint64                   { return c.suspect.Load() }

func (s *Scrubber) Dir() string      { return s.dir }
func (s *Scrubber) Passes() uint64   { return s.passes.Load() }
func (s *Scrubber) Bytes() uint64    { return s.bytes.Load() }
func (s *Scrubber) Damaged() uint64  { return s.damaged.Load() }
func (s *Scrubber) Repaired() uint64 { return s.repaired.Load() }

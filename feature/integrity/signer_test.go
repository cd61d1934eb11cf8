package integrity_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"cairn/feature/integrity"
	"cairn/proof"
	"cairn/server/node/nodetest"
)

// brittle is an in-memory signer file whose writes can fail.
type brittle struct {
	disk   []byte
	fails  bool
	writes int
}

func (b *brittle) Signer() []byte { return b.disk }

func (b *brittle) SetSigner(text []byte) error {
	b.writes++
	if b.fails {
		return errors.New("disk is gone")
	}
	b.disk = slices.Clone(text)
	return nil
}

func signing(t *testing.T, w *nodetest.Node, memory *brittle) *integrity.Signer {
	t.Helper()
	s, err := integrity.NewSigner(w.Machine(), memory, w.Server())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func sign(t *testing.T, s *integrity.Signer, size uint64) *integrity.Signed {
	t.Helper()
	head, err := s.Sign(t.Context(), size)
	if err != nil {
		t.Fatal(err)
	}
	key, err := proof.VerifierKey(head.Log, head.Key())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := proof.Open(head.Note(), []string{key}); err != nil {
		t.Fatal(err)
	}
	return head
}

// A signer never signs two roots for one tree size. It persists a head before returning the signature, and refuses to sign if its
// log contradicts that head.
func TestSigner_NeverTwoRoots(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	w.Append(300)
	memory := &brittle{}
	s := signing(t, w, memory)
	old := sign(t, s, 200)
	memory.fails = true
	if head, err := s.Sign(t.Context(), 0); err == nil {
		t.Fatalf("a head was signed that is not on the disk: %s", head.Note())
	}
	before := memory.writes
	if again := sign(t, s, 100); !again.Key().Equal(old.Key()) || memory.writes != before {
		t.Error("a beginning of what was signed needs no write, and has the same key")
	}
	memory.fails = false
	newest := sign(t, s, 0)

	// Simulate a restart, first with the same log and then with a different one.
	restarted := signing(t, w, memory)
	if again := sign(t, restarted, newest.Size); !again.Key().Equal(newest.Key()) || string(again.Note()) != string(newest.Note()) {
		t.Error("after a restart the same head is signed in another way")
	}
	restarted.File().Root = make([]byte, 32)
	for _, size := range []uint64{0, 1, newest.Size} {
		var changed *proof.ChangedError
		if head, err := restarted.Sign(t.Context(), size); !errors.As(err, &changed) {
			t.Errorf("signed %+v of another log, %v", head, err)
		}
	}
	// After a restart, the signer waits until the node has reapplied the events that it signed.
	restarted = signing(t, w, memory)
	restarted.File().Size += 1000
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if head, err := restarted.Sign(ctx, 1); !errors.Is(err, context.Canceled) {
		t.Errorf("signed %+v before it was as far as it had been, %v", head, err)
	}
}

// A signer generates a new key if its file is lost, invalid or from another server.
func TestSigner_NewKeyAfterLostState(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	w.Append(10)
	memory := &brittle{}
	first := sign(t, signing(t, w, memory), 0).Key()
	if again := sign(t, signing(t, w, memory), 0).Key(); !again.Equal(first) {
		t.Error("a restart has changed the key")
	}
	for _, lost := range []string{"", "{", `{"server":"` + w.Server() + `"}`, `{"server":"other","seed":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="}`} {
		memory.disk = []byte(lost)
		if again := sign(t, signing(t, w, memory), 0).Key(); again.Equal(first) {
			t.Errorf("%q: the key is the same", lost)
		}
	}
}

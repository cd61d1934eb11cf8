package wire

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestHello_UnknownKind(t *testing.T) {
	if _, dialErr, acceptErr := meet(t, identity{}, identity{}, 99); !errors.Is(dialErr, errRefused) || acceptErr == nil {
		t.Errorf("the dialer got %v and the acceptor %v, want a refusal", dialErr, acceptErr)
	}
}

// A node of the former log learns whether a majority has joined the log that continues it.
func TestHello_ReportsJoinedSuccessor(t *testing.T) {
	for _, joined := range []bool{false, true} {
		successor := identity{logID: "b", past: func(string) bool { return true }, joined: func() bool { return joined }}
		_, dialErr, _ := meet(t, identity{logID: "a"}, successor, connPeer)
		if got, ok := errors.AsType[*PastError](dialErr); !ok || *got != (PastError{"b", joined}) {
			t.Errorf("got %#v, want log b with joined = %t", dialErr, joined)
		}
	}
}

// The dialer sends its entries only to a peer that knows the secret, whatever that peer reports.
func TestHello_AcceptorWithoutProof(t *testing.T) {
	acceptance := append([]byte(helloMagic), protocolVersion, 0, statusOK, 0)
	replies := slices.Concat(acceptance, make([]byte, nonceSize+sha256.Size), []byte{statusOK})
	dial := func(replies []byte, id identity) error {
		return dialHello(struct {
			io.Reader
			io.Writer
		}{bytes.NewReader(replies), io.Discard}, connRaft, id)
	}
	if err := dial(replies, identity{}); err != nil {
		t.Fatalf("without a secret: got %v, want no error", err)
	}
	if err := dial(replies, identity{secret: []byte("secret")}); !errors.Is(err, errOtherSecret) {
		t.Errorf("with a secret: got %v, want %v", err, errOtherSecret)
	}
	replies[0]++
	if err := dial(replies, identity{}); err == nil {
		t.Error("another program's reply was accepted, want an error")
	}
}

// The retirement of a secret closes only the connections whose handshake has ended.
func TestOpened_KeyRetiredDuringHandshake(t *testing.T) {
	n := newTestNetwork(t, nil)
	if err := n.opened(&trackedConn{}, &key{Name: "retired"}, nil); err == nil {
		t.Error("the connection stays open, want an error")
	}
}

func TestEndPlain_KeepsEncryptedConnections(t *testing.T) {
	from, to := newTestNetwork(t, nil), newTestNetwork(t, nil)
	to.Serve(Server{"echo": func(_ context.Context, body []byte) ([]byte, error) { return body, nil }}.Serve)
	if _, err := from.Call(t.Context(), addrOf(to), "echo", nil); err != nil {
		t.Fatal(err)
	}
	from.endPlain(time.Now())
	from.mu.Lock()
	defer from.mu.Unlock()
	if len(from.conns) == 0 {
		t.Error("no connection is open, want that of the call")
	}
	for c := range from.conns {
		if !c.ends.IsZero() {
			t.Errorf("an encrypted connection ends at %s, want it kept", c.ends)
		}
	}
}

// Keys that stay in the file would become valid again with the next secret.
func TestOpenKeys_StaleKeysCannotBeRemoved(t *testing.T) {
	unremovable := t.TempDir()
	if err := os.WriteFile(filepath.Join(unremovable, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenKeys(unremovable, nil); err == nil {
		t.Error("got no error, want that of the removal")
	}
}

func TestCertificates_CAFileWithoutCertificate(t *testing.T) {
	c := &certificates{}
	c.files.CA = filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(c.files.CA, []byte("half written"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := c.readLocked(); err == nil {
		t.Error("the file was accepted, want an error")
	}
}

// A request must have no gap, and no entry of a later term than its own.
func TestFill_StopsAtUnusableEntry(t *testing.T) {
	for name, later := range map[string][]*raft.Log{
		"a missing entry": {{Index: 4, Term: 1}},
		"a later term":    {{Index: 3, Term: 2}, {Index: 4, Term: 2}},
	} {
		log := raft.NewInmemStore()
		if err := log.StoreLogs(append([]*raft.Log{{Index: 2, Term: 1}}, later...)); err != nil {
			t.Fatal(err)
		}
		args := &raft.AppendEntriesRequest{Term: 1, LeaderCommitIndex: 4, Entries: []*raft.Log{{Index: 1, Term: 1}}}
		fill(args, log)
		if len(args.Entries) != 2 {
			t.Errorf("before %s: the request has %d entries, want 2", name, len(args.Entries))
		}
	}
}

// failingOnce is a pipeline whose first request fails.
type failingOnce struct {
	sentMessages
	err error
}

func (f *failingOnce) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if err := f.err; err != nil {
		f.err = nil
		return nil, err
	}
	return f.sentMessages.AppendEntries(args, resp)
}

// Raft may not have seen the first error. Responses would no longer match their requests.
func TestPipeline_FailureIsPermanent(t *testing.T) {
	broken := errors.New("broken")
	p := WrapPipeline(&failingOnce{sentMessages{silent: true}, broken}, "follower", new(News), nil)
	defer p.Close()
	for commit := range uint64(2) {
		args := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 5, PrevLogTerm: 1, LeaderCommitIndex: commit + 1}
		if _, err := p.AppendEntries(args, new(raft.AppendEntriesResponse)); !errors.Is(err, broken) {
			t.Errorf("request %d: got %v, want the first failure", commit+1, err)
		}
	}
}

// Responses are matched to calls by their order, so a read could be confirmed by a response that is older than the read.
func TestQuickLine_ResponseWithoutRequest(t *testing.T) {
	if new(quickLine).deliver(quickResponse{}) {
		t.Error("the response was delivered, want it rejected")
	}
}

// An operator must learn from the code that a change may have taken effect.
func TestCoded_KeepsTheKind(t *testing.T) {
	for _, known := range errorCodes {
		got, ok := errors.AsType[*PeerError](Coded(fmt.Errorf("context: %w", known.err)))
		if !ok || got.Code != known.code {
			t.Errorf("%v became %#v, want the code %s", known.err, got, known.code)
		}
	}
}

package integrity_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	cosign "github.com/transparency-dev/formats/note"
	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/testnode"
	"cairn/proof"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// fakeWitness cosigns heads that extend its last one, following C2SP tlog-witness.
type fakeWitness struct {
	signer *cosign.Signer
	trust  string // the only log key that it accepts; empty accepts any
	mu     sync.Mutex
	last   proof.Head // under mu
	race   func()     // called before the next head is checked; guarded by mu
}

func (f *fakeWitness) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	if race := f.race; race != nil {
		f.race = nil
		race()
	}
	asked, signed, _ := bytes.Cut(body, []byte("\n\n"))
	head, err := proof.Unsigned(signed)
	lines := strings.Split(string(asked), "\n")
	if err == nil && f.trust != "" {
		if _, err := proof.Open(signed, []string{f.trust}); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
	}
	switch {
	case err != nil || r.URL.Path != "/w/add-checkpoint":
		http.Error(w, fmt.Sprint(err, r.URL), 400)
		return
	case lines[0] != fmt.Sprintf("old %d", f.last.Size):
		w.Header().Set("Content-Type", "text/x.tlog.size")
		w.WriteHeader(409)
		fmt.Fprintf(w, "%d\n", f.last.Size)
		return
	}
	var hashes tlog.TreeProof
	for _, line := range lines[1:] {
		h, err := base64.StdEncoding.DecodeString(line)
		if err != nil {
			http.Error(w, err.Error(), 400)
			return
		}
		hashes = append(hashes, tlog.Hash(h))
	}
	if f.last.Size > 0 && f.last.Size < head.Size {
		if err := tlog.CheckTree(hashes, int64(head.Size), head.Root, int64(f.last.Size), f.last.Root); err != nil {
			http.Error(w, err.Error(), http.StatusUnprocessableEntity)
			return
		}
	}
	f.last = head
	cosigned, err := note.Sign(&note.Note{Text: head.Text()}, f.signer)
	if err != nil {
		http.Error(w, err.Error(), 500)
		return
	}
	_, _ = w.Write(bytes.TrimPrefix(cosigned, []byte(head.Text()+"\n")))
}

// A witness cosigns the latest head even if the node has forgotten the witness's last size. Witnesses that are unreachable or use
// the wrong key do not block this.
func TestWitness(t *testing.T) {
	t.Parallel()
	secret, public, err := note.GenerateKey(nil, "witness.example/w1")
	if err != nil {
		t.Fatal(err)
	}
	signer, err := cosign.NewSignerForCosignatureV1(secret)
	if err != nil {
		t.Fatal(err)
	}
	_, other, err := note.GenerateKey(nil, "witness.example/w2")
	if err != nil {
		t.Fatal(err)
	}
	f := &fakeWitness{signer: signer}
	server := httptest.NewServer(f)
	defer server.Close()
	stranger := httptest.NewServer(&fakeWitness{signer: signer})
	defer stranger.Close()
	policy := fmt.Sprintf("witness one %s %s/w\nwitness two %s %s/w\nwitness three %s %s/w\ngroup others any one two three\nquorum others\n",
		public, server.URL, other, stranger.URL, other, "http://"+testnode.FreeAddress(t))
	w := nodetest.Start(t, "n1", func(o *node.Options) { o.Witnesses = policy })
	verifier, err := cosign.NewVerifierForCosignatureV1(public)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		w.Append(300)
		if i == 2 {
			w.Parts().Heads.ForgetWitnesses() // simulates a restart
		}
		head, err := w.Parts().Heads.Head(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		if n, err := note.Open(head, note.VerifierList(verifier)); err != nil || len(n.Sigs) != 1 {
			t.Errorf("head %d is not signed by the witness: %v\n%s", i, err, head)
		}
	}
}

// A witness that trusts only one node's key still cosigns heads submitted by other nodes. If another node submits a later head
// first, the later head is used.
func TestWitness_OfACluster(t *testing.T) {
	t.Parallel()
	secret, public, err := note.GenerateKey(nil, "witness.example/w1")
	if err != nil {
		t.Fatal(err)
	}
	f := &fakeWitness{}
	if f.signer, err = cosign.NewSignerForCosignatureV1(secret); err != nil {
		t.Fatal(err)
	}
	verifier, err := cosign.NewVerifierForCosignatureV1(public)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(f)
	defer server.Close()
	first := nodetest.Start(t, "n1", nil)
	first.Append(10)
	second := nodetest.Start(t, "n2", func(o *node.Options) {
		o.Witnesses = fmt.Sprintf("witness one %s %s/w\nquorum one\n", public, server.URL)
	}, first.Gossip)
	second.Await(first)
	if f.trust, err = proof.VerifierKey(first.Machine().LogID(), sign(t, first.Parts().Heads.Signer(), 0).Key()); err != nil {
		t.Fatal(err)
	}
	eventually.True(t, "a vote for n2, and a head that both have signed", func() bool {
		head, err := second.Parts().Heads.Head(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = note.Open(head, note.VerifierList(verifier))
		return err == nil
	})
	eventually.True(t, "a head that is signed although another node is faster each time", func() bool {
		var later uint64
		f.mu.Lock()
		f.race = func() {
			first.Append(10)
			f.last = sign(t, first.Parts().Heads.Signer(), 0).Head
			later = f.last.Size
		}
		f.mu.Unlock()
		head, err := second.Parts().Heads.Head(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		h, err := proof.Unsigned(head)
		if err != nil {
			t.Fatal(err)
		}
		_, err = note.Open(head, note.VerifierList(verifier))
		return err == nil && later > 0 && h.Size >= later
	})
}

// Package verifier has no Go code: verify.py shows how to check receipts in another language.
package verifier

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/transparency-dev/merkle/proof"
	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"cairn/client"
	"cairn/event"
	eventlog "cairn/log"
	ours "cairn/proof"
)

var write = flag.Bool("write", false, "write the vectors again")

const (
	events = 1000
	logID  = "0192f0c1-0000-7000-8000-000000000001"
)

// vectors generates the test vectors with the production log code.
func vectors(t *testing.T) map[string][]byte {
	t.Helper()
	log, err := eventlog.Open(eventlog.Options{FS: vfs.NewMem(), Dir: "log"})
	must(t, err)
	defer log.Close()
	must(t, log.Cut())
	must(t, log.Create(eventlog.LogID{}, 1<<20))
	files := map[string][]byte{}
	add := func(name string, v any) {
		b, err := json.Marshal(v)
		must(t, err)
		files[name] = append(append(files[name], b...), '\n')
	}
	tree, heads := ours.NewTree(logID), []ours.Head{}
	root := func() {
		h, err := tree.Head()
		must(t, err)
		heads = append(heads, h)
		files["roots.txt"] = append(files["roots.txt"], base64.StdEncoding.EncodeToString(h.Root[:])+"\n"...)
	}
	root()
	var stored storage
	for i := uint64(1); i <= events; i++ {
		e := event.Event{Position: i, Version: i, Time: int64(i), Stream: "s", Type: "T", Data: []byte(fmt.Sprint(i))}
		if i%100 == 0 {
			e.Tags, e.ID, e.CorrelationID, e.Meta = []string{"customer:9", "straße"}, "0198c5b2-7f3a-7c11-9d0e-2f4b6a8c1e35", "order-17", []byte(`{"by":"x"}`)
		}
		var b eventlog.FrameBuilder
		b.Reset(i, 1, i, int64(i))
		b.Add(&e, [16]byte{byte(i), byte(i >> 8)})
		must(t, log.Append(&b))
		r, err := log.ReadRecord(i)
		must(t, err)
		leaf := eventlog.Leaf(r.Header)
		add("records.ndjson", struct {
			client.Record
			Leaf []byte `json:"leaf_hash"`
		}{client.Record{Header: r.Header, Salt: r.Salt[:], Payload: r.Payload}, leaf[:]})
		must(t, tree.Add(r.Header))
		root()
		more, err := tlog.StoredHashes(int64(i-1), r.Header, &stored)
		must(t, err)
		stored = append(stored, more...)
	}
	random := rand.New(rand.NewPCG(1, 2))
	inclusion := func(position, size uint64) client.Inclusion {
		r, err := log.ReadRecord(position)
		must(t, err)
		leaf := eventlog.Leaf(r.Header)
		n, err := proof.Inclusion(position-1, size)
		must(t, err)
		return client.Inclusion{Position: position, Size: size, LeafHash: leaf[:], Hashes: stored.prove(t, n)}
	}
	for range 100 {
		size := 1 + random.Uint64N(events)
		in := inclusion(1+random.Uint64N(size), size)
		add("inclusion.ndjson", in)
		must(t, ours.CheckInclusion(&in, heads[size].Root))
		from := 1 + random.Uint64N(size)
		n, err := proof.Consistency(from, size)
		must(t, err)
		c := client.Consistency{From: from, To: size, Hashes: stored.prove(t, n)}
		add("consistency.ndjson", c)
		must(t, ours.CheckConsistency(heads[from], heads[size], c.Hashes))
	}
	key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{7}, ed25519.SeedSize))
	signer, err := ours.NewSigner(logID, key)
	must(t, err)
	files["head.txt"], err = note.Sign(&note.Note{Text: heads[events].Text()}, signer)
	must(t, err)
	verifier, err := ours.VerifierKey(logID, key.Public().(ed25519.PublicKey))
	must(t, err)
	add("keys.json", client.Keys{Log: logID, Origin: ours.Origin(logID), Keys: []client.NodeKey{{Node: "node-1", Server: "node-1~0", Key: verifier}}})
	r, err := log.ReadRecord(700)
	must(t, err)
	receipt := ours.Receipt{Position: 700, Record: client.Record{Header: r.Header, Salt: r.Salt[:], Payload: r.Payload}, Hashes: inclusion(700, events).Hashes, Head: files["head.txt"]}
	files["receipt.tlog-proof"], err = receipt.Marshal()
	must(t, err)
	return files
}

// storage has the hashes of a tree in the form of golang.org/x/mod/sumdb/tlog.
type storage []tlog.Hash

func (s *storage) ReadHashes(indexes []int64) (found []tlog.Hash, err error) {
	for _, i := range indexes {
		found = append(found, (*s)[i])
	}
	return found, nil
}

func (s *storage) prove(t *testing.T, n proof.Nodes) [][]byte {
	t.Helper()
	hashes := make([][]byte, len(n.IDs))
	for i, id := range n.IDs {
		hashes[i] = (*s)[tlog.StoredHashIndex(int(id.Level), int64(id.Index))][:]
	}
	hashes, err := n.Rehash(hashes, func(left, right []byte) []byte {
		h := tlog.NodeHash(tlog.Hash(left), tlog.Hash(right))
		return h[:]
	})
	must(t, err)
	return hashes
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The test vectors match the current code, and must never change.
func TestVectors(t *testing.T) {
	for name, want := range vectors(t) {
		path := filepath.Join("vectors", name)
		if *write {
			must(t, os.MkdirAll("vectors", 0o755))
			must(t, os.WriteFile(path, want, 0o644)) // nolint:gosec // the files are public
		}
		if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s differs from what the code makes now: %v", path, err)
		}
	}
}

// A verifier in another language accepts the files, and refuses a changed receipt.
func TestPython(t *testing.T) {
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("there is no python3")
	}
	if out, err := exec.CommandContext(t.Context(), python, "-B", "vectors.py", "vectors").CombinedOutput(); err != nil || !strings.Contains(string(out), "position 700: T of s 700, signed by node-1") {
		t.Errorf("%v\n%s", err, out)
	}
	receipt, err := os.ReadFile(filepath.Join("vectors", "receipt.tlog-proof"))
	must(t, err)
	lines := strings.SplitAfter(string(receipt), "\n")
	for _, i := range []int{1, 2, 3, 15, len(lines) - 2} { // the receipt's lines with the record, index, a hash, tree size and signature
		changed := append([]string(nil), lines...)
		at := len(changed[i]) / 2
		other := "A"
		if changed[i][at:at+1] == other {
			other = "B"
		}
		changed[i] = changed[i][:at] + other + changed[i][at+1:]
		path := filepath.Join(t.TempDir(), "changed")
		must(t, os.WriteFile(path, []byte(strings.Join(changed, "")), 0o600))
		if out, err := exec.CommandContext(t.Context(), python, "-O", "-B", "verify.py", filepath.Join("vectors", "keys.json"), path).CombinedOutput(); err == nil {
			t.Errorf("a receipt with a changed line %d is accepted: %s", i+1, out)
		}
	}
}

package main

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/proof"
)

// treeNode is a fake node that signs Merkle tree heads over a list of strings, which a test can tamper with.
type treeNode struct {
	t      *testing.T
	url    string
	name   string
	key    ed25519.PrivateKey
	events []string
	others []*treeNode // the other nodes of the cluster
	spare  bool        // the other nodes do not list this node's key
	mute   bool        // this node signs no tree heads
}

const treeLog = "0192f0c1-0000-7000-8000-000000000001"

func newTreeCluster(t *testing.T, events int) []*treeNode {
	t.Helper()
	var all []*treeNode
	for i := range 3 {
		n := &treeNode{t: t, name: fmt.Sprintf("node-%d", i+1), key: ed25519.NewKeyFromSeed(bytes.Repeat([]byte{byte(i + 1)}, 32))}
		n.grow(events)
		server := httptest.NewServer(n)
		t.Cleanup(server.Close)
		n.url = server.URL
		all = append(all, n)
	}
	for _, n := range all {
		n.others = all
	}
	return all
}

func (n *treeNode) grow(to int) {
	for len(n.events) < to {
		n.events = append(n.events, fmt.Sprint("event ", len(n.events)+1))
	}
}

func (n *treeNode) ReadHashes(indexes []int64) (found []tlog.Hash, err error) {
	var all []tlog.Hash
	for i, e := range n.events {
		more, err := tlog.StoredHashes(int64(i), []byte(e), tlog.HashReaderFunc(func(at []int64) (found []tlog.Hash, err error) {
			for _, i := range at {
				found = append(found, all[i])
			}
			return found, nil
		}))
		if err != nil {
			return nil, err
		}
		all = append(all, more...)
	}
	for _, i := range indexes {
		found = append(found, all[i])
	}
	return found, nil
}

func (n *treeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cairn-Request", r.Header.Get("Cairn-Request"))
	number := func(name string) int64 {
		v, _ := strconv.ParseInt(r.FormValue(name), 10, 64)
		return v
	}
	answer := func(v any) {
		if err := json.NewEncoder(w).Encode(v); err != nil {
			n.t.Error(err)
		}
	}
	switch r.URL.Path {
	case "/v1/cluster":
		c := client.Cluster{Log: treeLog, Leader: "node-1"}
		for _, o := range n.others {
			c.Members = append(c.Members, client.Member{ID: o.name, Server: o.name + "~1", HTTP: o.url, Role: "voter", Alive: true})
		}
		answer(c)
	case "/v1/keys":
		keys := client.Keys{Log: treeLog, Origin: proof.Origin(treeLog)}
		for _, o := range n.others {
			if o.spare && o != n {
				continue
			}
			key, err := proof.VerifierKey(treeLog, o.key.Public().(ed25519.PublicKey))
			if err != nil {
				n.t.Error(err)
			}
			keys.Keys = append(keys.Keys, client.NodeKey{Node: o.name, Server: o.name + "~1", Key: key})
		}
		answer(keys)
	case "/v1/tree/head":
		if n.mute {
			fail(w, 400, "invalid-request", "not today", "")
			return
		}
		size := number("size")
		if size == 0 {
			size = int64(len(n.events))
		}
		root, err := tlog.TreeHash(size, n)
		if err != nil {
			n.t.Error(err)
		}
		signer, err := proof.NewSigner(treeLog, n.key)
		if err != nil {
			n.t.Error(err)
		}
		signed, err := note.Sign(&note.Note{Text: proof.Head{Log: treeLog, Size: uint64(size), Root: root}.Text()}, signer)
		if err != nil {
			n.t.Error(err)
		}
		_, _ = w.Write(signed)
	case "/v1/tree/consistency":
		hashes, err := tlog.ProveTree(number("to"), number("from"), n)
		if err != nil {
			n.t.Error(err)
		}
		c := client.Consistency{From: uint64(number("from")), To: uint64(number("to"))}
		for _, h := range hashes {
			c.Hashes = append(c.Hashes, h[:])
		}
		answer(c)
	default:
		fail(w, 404, "not-found", "there is no route "+r.URL.Path, "")
	}
}

func TestVerify_DetectsTampering(t *testing.T) {
	for name, test := range map[string]struct {
		change func(all []*treeNode) // runs after a first verification of 40 events
		code   int
		say    []string
	}{
		"nothing": {func(all []*treeNode) {
			for _, n := range all {
				n.grow(50)
			}
		}, 0, []string{"50 events", "continues the signed head of 40 events", "verdict: nothing was changed"}},
		"an event on one node": {func(all []*treeNode) { all[1].events[16] = "forged" }, 1,
			[]string{"node node-2 diverges from most at position 17", "node-2: signed another root", "verdict: CHANGED"}},
		"an event on all nodes": {func(all []*treeNode) {
			for _, n := range all {
				n.events[16] = "forged"
				n.grow(50)
			}
		}, 1, []string{"the first 40 events are not proved to be unchanged in the first 50"}},
		"the end is gone": {func(all []*treeNode) {
			for _, n := range all {
				n.events = n.events[:30]
			}
		}, 1, []string{"there are 30 events, but an earlier signed head covered 40"}},
		"all keys": {func(all []*treeNode) {
			for _, n := range all {
				n.key = ed25519.NewKeyFromSeed(append(bytes.Repeat([]byte{9}, 31), n.name[5]))
			}
		}, 1, []string{"no known key has signed the head"}},
		"one key": {func(all []*treeNode) { all[2].key = ed25519.NewKeyFromSeed(make([]byte, 32)) }, 0,
			[]string{"node-3: signed this root, with a new key", "verdict: nothing was changed"}},
		"a spare has come": {func(all []*treeNode) { all[2].spare, all[2].key = true, ed25519.NewKeyFromSeed(make([]byte, 32)) }, 0,
			[]string{"node-3: signed this root", "verdict: nothing was changed"}},
		"a node that can't sign": {func(all []*treeNode) { all[2].mute = true }, 2, []string{"node-3: returns no signed head: not today", "verdict: NOT PROVED"}},
		"nobody is in the majority": {func(all []*treeNode) { all[1].events[16], all[2].mute = "forged", true }, 1,
			[]string{"node node-2 diverges from node node-1 at position 17"}},
	} {
		t.Run(name, func(t *testing.T) {
			all := newTreeCluster(t, 40)
			known := filepath.Join(t.TempDir(), "known.json")
			verify := func() (int, string) {
				var out, errs bytes.Buffer
				err := run(t.Context(), []string{"verify", "--known", known, "--node", all[0].url, "--events", "0", "-o", "text"}, strings.NewReader(""), &out, &errs)
				return cli.Report(err, &errs), out.String() + errs.String()
			}
			if code, said := verify(); code != 0 || !strings.Contains(said, "all nodes have the same log") || strings.Contains(said, "nothing was changed") {
				t.Fatalf("the first time: exit %d\n%s", code, said)
			}
			test.change(all)
			code, said := verify()
			if code != test.code {
				t.Errorf("exit %d, want %d", code, test.code)
			}
			for _, want := range test.say {
				if !strings.Contains(said, want) {
					t.Errorf("no %q in\n%s", want, said)
				}
			}
			if again, _ := verify(); again != test.code {
				t.Errorf("asked again it exits with %d", again)
			}
		})
	}
}

// An auditor saves the JSON output or only its head, and passes that file and the keys to a later run on another machine.
func TestVerify_SavedHead(t *testing.T) {
	all := newTreeCluster(t, 40)
	verify := func(args ...string) string {
		var out, errs bytes.Buffer
		args = append([]string{"verify", "--known", filepath.Join(t.TempDir(), "known.json"), "--node", all[0].url, "--events", "0"}, args...)
		code := cli.Report(run(t.Context(), args, strings.NewReader(""), &out, &errs), &errs)
		if code != 0 {
			return out.String() + errs.String()
		}
		return out.String()
	}
	save := func(content string) string {
		file := filepath.Join(t.TempDir(), "saved")
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	response := httptest.NewRecorder()
	all[0].ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/v1/keys", nil))
	keys := save(response.Body.String())
	output := verify("-o", "json")
	var saved struct {
		Head string `json:"head"`
	}
	if err := json.Unmarshal([]byte(output), &saved); err != nil {
		t.Fatalf("the output %q is not JSON: %v", output, err)
	}

	for _, want := range []string{"verdict: nothing was changed", "the first 40 events are not proved to be unchanged"} {
		for _, content := range []string{output, saved.Head} {
			if said := verify("--head", save(content), "--keys", keys, "-o", "text"); !strings.Contains(said, want) {
				t.Errorf("with the file %q, the output is %q, want %q", content, said, want)
			}
		}
		for _, n := range all {
			n.events[16] = "forged"
			n.grow(50)
		}
	}
}

package proofs_test

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	theirs "github.com/transparency-dev/formats/proof"
	"golang.org/x/mod/sumdb/tlog"

	"cairn/client/api"
	"cairn/httpapi/apitest"
)

func decode[T any](t *testing.T, a apitest.Answer) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(a.Body), &v); err != nil || a.Status >= 300 {
		t.Fatalf("status %d, %v: %s", a.Status, err, a.Body)
	}
	return v
}

// headOf parses a tree head without verifying its signatures.
func headOf(t *testing.T, a apitest.Answer) tlog.Tree {
	t.Helper()
	lines := strings.Split(a.Body, "\n")
	if a.Status != 200 || len(lines) < 5 || lines[0] != "cairn/"+apitest.LogID {
		t.Fatalf("status %d: %s", a.Status, a.Body)
	}
	head, err := tlog.ParseTree([]byte("go.sum database tree\n" + lines[1] + "\n" + lines[2] + "\n"))
	if err != nil {
		t.Fatal(err)
	}
	return head
}

// Independent libraries verify that tree heads, proofs and receipts are consistent.
func TestTree_Proofs(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(40))
	head, old := headOf(t, ts.Do("GET", "/v1/tree/head", "")), headOf(t, ts.Do("GET", "/v1/tree/head?size=7", ""))
	if head.N < 40 || old.N != 7 {
		t.Fatalf("heads of %d and %d events", head.N, old.N)
	}
	hashes := func(from [][]byte) (all []tlog.Hash) {
		for _, h := range from {
			all = append(all, tlog.Hash(h))
		}
		return all
	}
	in := decode[api.Inclusion](t, ts.Do("GET", "/v1/tree/inclusion?position=5", ""))
	if err := tlog.CheckRecord(hashes(in.Hashes), int64(in.Size), head.Hash, 4, tlog.Hash(in.LeafHash)); err != nil {
		t.Error(err)
	}
	c := decode[api.Consistency](t, ts.Do("GET", "/v1/tree/consistency?from=7", ""))
	if err := tlog.CheckTree(hashes(c.Hashes), int64(c.To), head.Hash, 7, old.Hash); err != nil {
		t.Error(err)
	}
	appended := decode[struct {
		First    uint64   `json:"first_position"`
		Receipts []string `json:"receipts"`
	}](t, ts.Do("POST", "/v1/streams/r/events?receipt=true", `[{"type":"T","data":1},{"type":"T","data":2}]`, apitest.IsJSON))
	if len(appended.Receipts) != 2 {
		t.Fatalf("%d receipts for 2 events", len(appended.Receipts))
	}
	for i, text := range append(appended.Receipts, ts.Do("GET", fmt.Sprint("/v1/receipts/", appended.First+2-1), "").Body) {
		var r theirs.TLogProof
		if err := r.Unmarshal([]byte(text)); err != nil {
			t.Fatal(err)
		}
		var record api.Record
		if err := json.Unmarshal(r.ExtraData, &record); err != nil {
			t.Fatal(err)
		}
		var proof tlog.RecordProof
		for _, h := range r.Hashes {
			proof = append(proof, h)
		}
		signed := headOf(t, apitest.Answer{Status: 200, Body: string(r.Checkpoint)})
		if err := tlog.CheckRecord(proof, signed.N, signed.Hash, int64(r.Index), tlog.RecordHash(record.Header)); err != nil {
			t.Errorf("receipt %d: %v", i, err)
		}
		if want := appended.First - 1 + uint64(min(i, 1)); r.Index != want {
			t.Errorf("receipt %d is of leaf %d, want %d", i, r.Index, want)
		}
	}
}

// tiles reads tiles over HTTP, using the paths of C2SP tlog-tiles.
type tiles struct{ ts *apitest.Server }

func (r tiles) Height() int                         { return 8 }
func (r tiles) SaveTiles(_ []tlog.Tile, _ [][]byte) {}
func (r tiles) ReadTiles(tiles []tlog.Tile) (all [][]byte, err error) {
	for _, tile := range tiles {
		path := strings.Replace(tile.Path(), "tile/8/", "/v1/tree/tile/", 1)
		a := r.ts.Do("GET", path, "")
		if a.Status != 200 || a.Header.Get("Content-Type") != "application/octet-stream" || a.Header.Get("Cache-Control") != "no-cache" {
			return nil, fmt.Errorf("GET %s: %d %v", path, a.Status, a.Header)
		}
		// A restored log has different tiles at the same paths, so caches must revalidate.
		for tag, want := range map[string]int{a.Header.Get("Etag"): 304, `"another log"`: 200} {
			if again := r.ts.Get(path, "If-None-Match: "+tag); again.Status != want {
				return nil, fmt.Errorf("GET %s with the tag %s: %d, want %d", path, tag, again.Status, want)
			}
		}
		all = append(all, []byte(a.Body))
	}
	return all, nil
}

// A tiled-log client can compute proofs from the tiles alone, and fetch the corresponding entries.
func TestTree_Tiles(t *testing.T) {
	const size = 700
	ts := apitest.Serve(t, apitest.Filled(size))
	head := headOf(t, ts.Do("GET", "/v1/tree/checkpoint", ""))
	read := tlog.TileHashReader(head, tiles{ts})
	for _, n := range []int64{0, 255, 256, 511, 512, head.N - 1} {
		proof, err := tlog.ProveRecord(head.N, n, read)
		if err != nil {
			t.Fatal(err)
		}
		a := ts.Do("GET", fmt.Sprintf("/v1/tree/tile/entries/%03d.p/%d", n/256, n%256+1), "")
		if n%256 == 255 {
			a = ts.Do("GET", fmt.Sprintf("/v1/tree/tile/entries/%03d", n/256), "")
		}
		var entry []byte
		for left := []byte(a.Body); len(left) > 0; {
			length := binary.BigEndian.Uint16(left)
			entry, left = left[2:2+length], left[2+length:]
		}
		if err := tlog.CheckRecord(proof, head.N, head.Hash, n, tlog.RecordHash(entry)); err != nil {
			t.Errorf("entry %d: %v", n, err)
		}
	}
}

// Behind a load balancer, heads, tiles and entries may come from different nodes. A lagging node waits until it has the requested tile.
func TestTree_TilesOfAnotherNodesHead(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(300))
	for _, path := range []string{"0/001.p/44", "entries/001.p/44", "1/000.p/1"} {
		ts.Store.SetLimit(200)
		answered := make(chan apitest.Answer, 1)
		go func() { answered <- ts.Do("GET", "/v1/tree/tile/"+path, "") }()
		select {
		case a := <-answered:
			t.Errorf("%s: answered with status %d before the node had it", path, a.Status)
			continue
		case <-time.After(50 * time.Millisecond):
		}
		ts.Store.SetLimit(0)
		if a := <-answered; a.Status != 200 {
			t.Errorf("%s: status %d: %s", path, a.Status, a.Body)
		}
	}
}

func TestTree_BadRequests(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(300))
	for path, status := range map[string]int{
		"head?size=0": 400, "head?size=x": 400, "head?size=9999": 409, "head?size=3@other": 409, "head?size=3@" + apitest.LogID: 200,
		"inclusion": 400, "inclusion?position=0": 400, "inclusion?position=5&size=4": 400, "inclusion?position=9999": 409,
		"consistency": 400, "consistency?from=5&to=4": 400, "consistency?from=4&to=4": 200, "consistency?from=1&to=9999": 409,
		"tile/0/001": 404, "tile/0/000": 200, "tile/0/000.p/256": 404, "tile/0/000.p/0": 404, "tile/0/0": 404, "tile/00/000": 404, "tile/8/000": 404,
		"tile/data/000": 404, "tile/0/x000/000": 404, "tile/7/000.p/1": 404, "tile/63/000.p/1": 404, "tile/0/x072/x057/x594/x037/x927/936": 404, "tile/0/../0/000": 404, "tile/entries/001": 404, "tile/entries/000": 200,
	} {
		if a := ts.Do("GET", "/v1/tree/"+path, ""); a.Status != status {
			t.Errorf("%s: status %d, want %d: %.200s", path, a.Status, status, a.Body)
		}
	}
	for path, status := range map[string]int{"events/0/record": 400, "events/9999/record": 404, "receipts/x": 400, "receipts/9999": 404} {
		if a := ts.Do("GET", "/v1/"+path, ""); a.Status != status {
			t.Errorf("%s: status %d, want %d: %.200s", path, a.Status, status, a.Body)
		}
	}
	record := decode[api.Record](t, ts.Do("GET", "/v1/events/2/record", ""))
	in := decode[api.Inclusion](t, ts.Do("GET", "/v1/tree/inclusion?position=2", ""))
	if leaf := sha256.Sum256(append([]byte{0}, record.Header...)); string(leaf[:]) != string(in.LeafHash) {
		t.Errorf("the leaf is %s", base64.StdEncoding.EncodeToString(in.LeafHash))
	}
	if a := ts.Do("POST", "/v1/append?receipt=true", apitest.One("a"), apitest.IsLines); a.Status != 400 {
		t.Errorf("lines with receipts: status %d: %s", a.Status, a.Body)
	}
}

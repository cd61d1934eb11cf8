package datadir

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/nodeid"
)

// One flipped bit is corrected. After two, a file yields what was stored or nothing, and the other files are unaffected.
func TestChecksum_EveryBit(t *testing.T) {
	fs, peer := vfs.NewMem(), nodeid.Meeting{Run: "4-a", Reached: 34}
	d := openMem(t, fs, "/data")
	run, err := d.Begin()
	must(t, err)
	must(t, d.Meet(map[string]nodeid.Meeting{"n2": peer}))
	must(t, d.SetSigner([]byte(`{"size":1234}`)))
	must(t, d.Close())
	for _, name := range []string{metFile, signerFile} {
		intact, err := readFile(fs, "/data/"+name, maxNote)
		must(t, err)
		for i := range 16 * len(intact) {
			b, bit, single := bytes.Clone(intact), i/2, i%2 == 0
			if b[bit/8] ^= 1 << (bit % 8); !single {
				b[bit/8] ^= 1 << ((bit + 1) % 8)
			}
			must(t, write(fs, "/data/"+name, string(b)))
			d := openMem(t, fs, "/data")
			if got := d.Met("n2"); got != peer && (single || name != metFile || got != nodeid.Meeting{}) {
				t.Errorf("%s: the peer is %+v", b, got)
			}
			var signer struct{ Size int }
			if err := json.Unmarshal(d.Signer(), &signer); signer.Size != 1234 && (single || name != signerFile || err == nil) {
				t.Errorf("%s: the signer has size %d", b, signer.Size)
			}
			var reported []string
			d.RepairNotes(func(name, _ string) { reported = append(reported, name) })
			if lost := d.Met("n2") != peer || signer.Size != 1234; (single || lost) && !slices.Equal(reported, []string{name}) {
				t.Errorf("%s: reported %v", b, reported)
			}
			d.RepairNotes(func(string, string) { t.Errorf("%s was reported again", b) })
			if now, err := readFile(fs, "/data/"+name, maxNote); single && !bytes.Equal(now, intact) {
				t.Errorf("%s was rewritten as %s: %v", b, now, err)
			}
			if !d.Knows(run) {
				t.Errorf("%s: the node has forgotten its own run", b)
			}
			must(t, d.Close())
		}
		must(t, write(fs, "/data/"+name, string(intact)))
	}
}

// After a downgrade, release 0.5 decodes met.json into a map, adds a peer and writes it back without computing a checksum. That
// must not count as corruption.
func TestChecksum_RewrittenByEarlierRelease(t *testing.T) {
	fs := vfs.NewMem()
	d := openMem(t, fs, "/data")
	must(t, d.Meet(map[string]nodeid.Meeting{"n2": {Run: "4-a"}}))
	must(t, d.Close())
	b, err := readFile(fs, "/data/"+metFile, maxNote)
	must(t, err)
	var met map[string]nodeid.Meeting
	must(t, json.Unmarshal(b, &met))
	met["n3"] = nodeid.Meeting{Run: "7-b"}
	b, err = json.Marshal(met)
	must(t, err)
	must(t, write(fs, "/data/"+metFile, string(b)+"\n"))
	d = openMem(t, fs, "/data")
	d.RepairNotes(func(name, cause string) { t.Errorf("%s: %s", name, cause) })
	if d.Met("n2").Run != "4-a" || d.Met("n3").Run != "7-b" || len(*d.met.Load()) != 2 {
		t.Errorf("%s yields %v", b, *d.met.Load())
	}
	must(t, d.Close())
}

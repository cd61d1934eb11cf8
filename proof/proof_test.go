package proof

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	theirs "github.com/transparency-dev/formats/proof"
	"golang.org/x/mod/sumdb/note"

	"cairn/client/api"
	"cairn/event"
	eventlog "cairn/log"
)

const log = "0192f0c1-0000-7000-8000-000000000001"

// signedBy returns the Merkle tree head of a log with one event, and the key that has signed it.
func signedBy(t *testing.T, seed byte, header []byte) (signed []byte, key string, h Head) {
	t.Helper()
	tree := NewTree(log)
	if err := tree.Add(header); err != nil {
		t.Fatal(err)
	}
	h, err := tree.Head()
	if err != nil {
		t.Fatal(err)
	}
	private := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize))
	s, err := NewSigner(log, private)
	if err != nil {
		t.Fatal(err)
	}
	if key, err = VerifierKey(log, private.Public().(ed25519.PublicKey)); err != nil {
		t.Fatal(err)
	}
	signed, err = note.Sign(&note.Note{Text: h.Text()}, s)
	if err != nil {
		t.Fatal(err)
	}
	return signed, key, h
}

func TestHead_CanonicalEncoding(t *testing.T) {
	signed, key, h := signedBy(t, 1, []byte("header"))
	_, other, _ := signedBy(t, 2, []byte("header"))
	if o, err := Open(signed, []string{other, key}); err != nil || o.Head != h || len(o.Signers) != 1 || o.Signers[0] != key {
		t.Errorf("opened %+v, %v", o, err)
	}
	if _, err := Open(signed, []string{other}); err == nil {
		t.Error("a head that only a stranger has signed is taken")
	}
	if _, err := Open(bytes.Replace(signed, []byte("\n1\n"), []byte("\n2\n"), 1), []string{key}); err == nil {
		t.Error("a head that was changed is taken")
	}
	for _, text := range []string{"", "a\n1\n", strings.Replace(h.Text(), "\n1\n", "\n01\n", 1), strings.Replace(h.Text(), "\n1\n", "\n-1\n", 1),
		h.Text() + "more\n", strings.Replace(h.Text(), "cairn/", "other/", 1), strings.Replace(h.Text(), "=\n", "\n", 1)} {
		if got, err := ParseHead(text); err == nil {
			t.Errorf("%q is taken for %+v", text, got)
		}
	}
}

// recordOf returns the record of the first event of a log.
func recordOf(t *testing.T, data []byte) api.Record {
	t.Helper()
	log, err := eventlog.Open(eventlog.Options{FS: vfs.NewMem(), Dir: "log"})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if err := errors.Join(log.Cut(), log.Create(eventlog.LogID{}, 4<<20)); err != nil {
		t.Fatal(err)
	}
	var b eventlog.FrameBuilder
	b.Reset(1, 1, 1, 1)
	b.Add(&event.Event{Position: 1, Version: 1, Time: 1, Stream: "s", Type: "T", Data: data}, [16]byte{7})
	if err := log.Append(&b); err != nil {
		t.Fatal(err)
	}
	r, err := log.ReadRecord(1)
	if err != nil {
		t.Fatal(err)
	}
	return api.Record{Header: r.Header, Salt: r.Salt[:], Payload: r.Payload}
}

// ParseReceipt reads inclusion proofs (receipts) for events of any size. The independent C2SP library reads those of small
// events.
func TestReceipt(t *testing.T) {
	for _, size := range []int{0, 100, 1 << 20} {
		record := recordOf(t, make([]byte, size))
		signed, key, h := signedBy(t, 1, record.Header)
		r := Receipt{Position: 1, Record: record, Head: signed}
		text, err := r.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		read, err := ParseReceipt(text)
		if err != nil || !bytes.Equal(read.Record.Payload, record.Payload) {
			t.Fatalf("%d bytes: %v", size, err)
		}
		if o, err := read.Check([]string{key}); err != nil || o.Head != h {
			t.Errorf("%d bytes: %+v, %v", size, o, err)
		}
		var library theirs.TLogProof
		if err := library.Unmarshal(text); size < 1000 && (err != nil || library.Index != 0 || !bytes.Equal(library.Checkpoint, signed)) {
			t.Errorf("the library reads %+v, %v", library, err)
		}
		read.Record.Payload[len(read.Record.Payload)-1] ^= 1
		if _, err := read.Check([]string{key}); err == nil {
			t.Errorf("%d bytes: other data are accepted", size)
		}
		read.Record.Payload = nil
		if _, err := read.Check([]string{key}); err == nil {
			t.Errorf("%d bytes: an event without its data is accepted, although it is not erased", size)
		}
		read.Record.Header = []byte("other")
		if _, err := read.Check([]string{key}); err == nil {
			t.Error("another event is taken")
		}
		for _, bad := range []string{"", "x", strings.Replace(string(text), "index 0", "index -1", 1), strings.Replace(string(text), "index 0", "index 9223372036854775808", 1),
			strings.Replace(string(text), "extra ", "extra !", 1), strings.Replace(string(text), "@v1", "@v2", 1), strings.Replace(string(text), "index 0\n", "index 0\nAAAA\n", 1)} {
			if r, err := ParseReceipt([]byte(bad)); err == nil {
				if _, err := r.Check([]string{key}); err == nil {
					t.Errorf("%.80q is taken", bad)
				}
			}
		}
	}
}

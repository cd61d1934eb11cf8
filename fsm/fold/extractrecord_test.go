package fold

import (
	"bytes"
	"testing"

	"cairn/event"
)

const goldenExtract = "\x1d\x02\x00\x00\x00" + "\x12" + "\x01\x01a" + "\x02\x01b" + "\x03\x07\x02\x01T\x00\x02{}" + "\x04\x01\x03" + "\x09\x02{}{}"

func TestExtractRecord_Golden(t *testing.T) {
	empty := []byte("{}")
	x := event.Extract{
		Data: empty, Meta: empty, Size: 9, OfRow: true, Schema: 2, Described: true, Correction: 3,
		AbsentData: []string{"a"}, AbsentMeta: []string{"b"}, OtherForms: []event.Extract{{Type: "T", Data: empty}},
	}
	if got := string(encodeExtract(&x)); got != goldenExtract {
		t.Errorf("encoded extract = %q, want %q", got, goldenExtract)
	}
	if decoded, ok := decodeExtract([]byte(goldenExtract)); !ok || string(encodeExtract(&decoded)) != goldenExtract {
		t.Errorf("decoded extract = %+v, %t; want %+v", decoded, ok, x)
	}
}

func FuzzExtractRecord(f *testing.F) {
	f.Add([]byte(goldenExtract))
	f.Fuzz(func(t *testing.T, value []byte) {
		x, ok := decodeExtract(value)
		if !ok {
			return
		}
		encoded := encodeExtract(&x)
		if again, ok := decodeExtract(encoded); !ok || !bytes.Equal(encodeExtract(&again), encoded) {
			t.Errorf("%q decodes to %+v, %t; want %+v", encoded, again, ok, x)
		}
	})
}

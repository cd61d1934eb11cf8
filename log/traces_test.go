package eventlog

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"cairn/jepsen-lite/traces"
)

// The search for erased data has its own decoder, which must keep up with the codecs.
func TestTraces_DecompressesEveryCodec(t *testing.T) {
	for c := codecLarge; c <= codecLZ4; c++ {
		name, packed, segment := packedSegment(t, c)
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), packed, 0o600); err != nil {
			t.Fatal(err)
		}
		h, _, _ := decodePackedHeader([segmentHeaderSize]byte(packed))
		found := false
		err := traces.Files(dir, func(_ string, b []byte) { found = found || bytes.Equal(b, segment[segmentHeaderSize:h.end]) })
		if err != nil || !found {
			t.Errorf("codec %d: found %t, %v", c, found, err)
		}
	}
}

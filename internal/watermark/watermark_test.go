package watermark

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/testutil/crashfs"
)

func TestFile(t *testing.T) {
	fs := crashfs.New()
	f, err := Create(fs, "/mark", uint64(1))
	if err != nil {
		t.Fatal(err)
	}
	read := func(fs vfs.FS, contents []byte) (value uint64, err error) {
		_, err = f.WriteAt(contents, 0)
		err = errors.Join(err, Read(fs, "/mark", &value))
		return value, err
	}
	before, half := bytes.Clone(f.buf), len(f.buf)/2
	if err := f.Set(uint64(2)); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprintf("%x", f.buf); got != "0200000000000000c448501e0200000000000000c448501e" {
		t.Errorf("the file is %s", got)
	}
	if value, err := read(fs.CrashClone(vfs.CrashCloneCfg{}), nil); value != 1 || err != nil {
		t.Errorf("after a power failure: %d, %v", value, err)
	}
	for written := range len(before) {
		torn := bytes.Clone(before)
		copy(torn[:written], f.buf)
		if value, err := read(fs, torn); value != 1 && value != 2 || err != nil {
			t.Fatalf("torn after %d bytes: %d, %v", written, value, err)
		}
	}
	for bit := range 8 * half {
		b := bytes.Clone(f.buf)
		b[bit/8] ^= 1 << (bit % 8)
		if value, err := read(fs, bytes.Clone(b)); value != 2 || err != nil {
			t.Fatalf("bit %d of one copy: %d, %v", bit, value, err)
		}
		b[half+bit/8] ^= 1 << (bit % 8)
		if _, err := read(fs, b); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("bit %d of both copies: %v", bit, err)
		}
	}
}

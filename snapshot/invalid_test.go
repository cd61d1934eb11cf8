package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/testutil/sample"
)

// Each input has matching checksums, so only the check behind them can reject it.
func TestFormat_InvalidWithMatchingChecksum(t *testing.T) {
	for name, offset := range map[string]int{"a savepoint with another magic": 0, "a savepoint of a later version": len(savepointMagic)} {
		b := EncodeSavepoint(5, 6)[:savepointSize-crc32.Size]
		b[offset]++
		_, _, err := DecodeSavepoint(binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)))
		wantCorrupt(t, name, err)
	}

	twoBodies := []byte("cairn-test 1\n{}\n{}\n")
	envelope := fmt.Appendf(twoBodies, "sha256 %x\n", sha256.Sum256(twoBodies))
	wantCorrupt(t, "data after the JSON", decodeEnvelope(envelope, "test", 1, &struct{}{}))

	stream := func(kind streamKind) *bytes.Reader {
		b, err := appendStreamHead(nil, kind, offered(smallModel(10)))
		must(t, err)
		return bytes.NewReader(b)
	}
	_, _, err := ReadHead(stream(kindPrepared + 1))
	wantCorrupt(t, "a stream of an unknown kind", err)
	_, err = ReadManifest(stream(kindPrepared))
	wantCorrupt(t, "a manifest without its files", err)
}

// No reader accepts such a manifest, so a snapshot with it must not replace the previous one.
func TestManifest_TooLargeToWrite(t *testing.T) {
	sample.Long(t)
	if _, err := appendStreamHead(nil, kindFull, make([]byte, MaxManifest+1)); err == nil {
		t.Error("the manifest was put into a stream, want an error")
	}
	// JSON needs six bytes for this character.
	if err := new(folder).setManifest(&Manifest{LogID: strings.Repeat("<", MaxManifest/6+1)}); err == nil {
		t.Error("the manifest was accepted for a snapshot, want an error")
	}
}

func TestFiles_WrongSize(t *testing.T) {
	fs := vfs.NewMem()
	put(t, fs, "dir/file", []byte("12345"))
	prefix := File{Name: "file", Size: 4, Hash: hashOf([]byte("1234"))}
	must(t, VerifyFile(fs, "dir/file", prefix, false /* whole */))
	wantCorrupt(t, "a longer file", VerifyFile(fs, "dir/file", prefix, true /* whole */))
	wantCorrupt(t, "a missing file", VerifyFile(fs, "dir/other", prefix, true /* whole */))
	_, err := readFile(fs, "dir/file", 4)
	wantCorrupt(t, "a file beyond the limit", err)
}

func TestFolderNumber_OtherNames(t *testing.T) {
	for _, name := range []string{"1-2", "1-2-3-4", "1-2-3.tmp", "lost+found"} {
		if number, ok := folderNumber(name); ok {
			t.Errorf("%s counts as snapshot number %d, want no snapshot", name, number)
		}
	}
}

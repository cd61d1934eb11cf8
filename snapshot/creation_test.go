package snapshot

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"cairn/internal/testutil/crashfs"
)

// A crash while the first image (gen-N directory) is created leaves either no CURRENT file or an image that opens.
func TestCreateImages_Crash(t *testing.T) {
	named := 0
	for at := 1; ; at++ {
		crashed := false
		for seed := range uint64(40) {
			mem := crashfs.New()
			if err := mem.MkdirAll("logs/main", 0o755); err != nil {
				t.Fatal(err)
			}
			if err := SyncTree(mem, ""); err != nil {
				t.Fatal(err)
			}
			n := 0
			var after *crashfs.MemFS
			fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
					return nil
				}
				if n++; n == at {
					after = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(seed, 7))})
				}
				return nil
			}))
			if err := CreateImages(fs, "logs/main"); err != nil {
				t.Fatal(err)
			}
			if after == nil {
				continue
			}
			crashed = true
			if _, err := after.Stat("logs/main/CURRENT"); oserror.IsNotExist(err) {
				continue
			}
			named++
			if _, err := OpenImages(after, "logs/main", "raft/snapshots"); err != nil {
				t.Fatalf("crash before operation %d, seed %d: %v", at, seed, err)
			}
		}
		if !crashed {
			break
		}
	}
	if named == 0 {
		t.Error("no crash left a file that names the image")
	}
}

package eventlog

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"cairn/internal/testutil/sample"
)

// errTransient is a failure that says nothing about the contents of the disk, unlike EIO.
var errTransient = syscall.ENOMEM

// failingWhen returns a file system whose operations fail with errTransient if fails selects them.
func failingWhen(fs vfs.FS, fails func(errorfs.Op) bool) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if fails(op) {
			return errTransient
		}
		return nil
	}))
}

// Recovery discards what these functions report as damaged or missing. If any one operation fails for another reason,
// each must return that error, or the same result as without it.
func TestInspection_TransientErrorIsNoDamage(t *testing.T) {
	frames := testScript(2, 12, 3)
	last := frames[len(frames)-1].last()
	inspections := map[string]func(fs vfs.FS) (result string, err error){
		"Check": func(fs vfs.FS) (string, error) {
			var found []error
			o := CheckOptions{FS: fs, Dir: "log", Through: last, Found: func(err error) { found = append(found, err) }}
			whole, err := Check(o)
			return fmt.Sprint(len(whole), found), err
		},
		"FindIntact": func(fs vfs.FS) (string, error) {
			intact, err := FindIntact(IntactOptions{FS: fs, Dir: "log", Progress: func(uint64) error { return nil }})
			if err != nil {
				return "", err
			}
			return fmt.Sprint(intact.Last.Last, intact.Pristine), nil
		},
		"Remnants": func(fs vfs.FS) (string, error) {
			positions, err := remnantPositions(fs, 0)
			return fmt.Sprint(positions), err
		},
		"Dump": func(fs vfs.FS) (string, error) {
			var offsets []int64
			err := Dump(fs, "log/"+SegmentName(1), func(p Piece) error {
				offsets = append(offsets, p.Offset)
				return nil
			})
			return fmt.Sprint(offsets), err
		},
	}
	damages := map[string]func(segment []byte){
		"intact":                      func([]byte) {},
		"a flipped bit in a header":   func(b []byte) { b[segmentLogIDAt] ^= 1 },
		"a flipped bit in a record":   func(b []byte) { b[segmentHeaderSize+frameHeaderSize+leadSize+20] ^= 1 },
		"a destroyed frame header":    func(b []byte) { clear(b[segmentHeaderSize:][:frameHeaderSize]) },
		"a destroyed record and more": func(b []byte) { clear(b[400:700]) },
	}
	for damageName, damage := range damages {
		all := testFiles(t, 1500, frames)
		damage(all[SegmentName(1)])
		// A crash has interrupted the wipe of the last payload.
		newest := all[slices.Max(slices.Collect(maps.Keys(all)))]
		newest[len(newest)-1] = 0
		all[ErasedName] = (&wipeProgress{inProgress: []uint64{last}}).encode()
		fs := placeFiles(t, all)
		for name, inspect := range inspections {
			t.Run(name+"/"+damageName, func(t *testing.T) { failEachOperation(t, fs, inspect) })
		}
	}
}

// A packed file whose header cannot be read must not be taken for an uncompressed one.
func TestVerifySegment_TransientErrorInPackedFile(t *testing.T) {
	name, packed, _ := packedSegment(t, codecLZ4)
	failEachOperation(t, placeFiles(t, map[string][]byte{name: packed}), func(fs vfs.FS) (string, error) {
		info, err := VerifySegment(fs, "log/"+name)
		return fmt.Sprint(info), err
	})
}

func failEachOperation(t *testing.T, fs vfs.FS, inspect func(vfs.FS) (string, error)) {
	// inspectFailing lets the operation with a number fail, and returns how many there were.
	inspectFailing := func(number int) (result string, operations int, err error) {
		var count atomic.Int64
		result, err = inspect(failingWhen(fs, func(errorfs.Op) bool { return count.Add(1) == int64(number) }))
		return result, int(count.Load()), err
	}
	want, operations, err := inspectFailing(0)
	if err != nil {
		t.Fatal(err)
	}
	const atEachEnd = 50 // a search that finds no bit repeats the same operations for hundreds of candidates
	for number := 1; number <= operations; number++ {
		if number > atEachEnd && number <= operations-atEachEnd && !sample.Full() {
			continue
		}
		got, _, err := inspectFailing(number)
		if !errors.Is(err, errTransient) && (err != nil || got != want) {
			t.Errorf("operation %d of %d failed: got %s and error %v, want %s or the failure", number, operations, got, err, want)
		}
	}
}

func remnantPositions(fs vfs.FS, after uint64) (positions []uint64, err error) {
	err = Remnants(fs, "log", after, nil, func(r *Remnant) error {
		positions = append(positions, r.Event.Position)
		return nil
	})
	return positions, err
}

// An unreadable file, or a damaged block of a packed one, costs only its own events.
func TestRemnants_ContinuesAfterLoss(t *testing.T) {
	fs, l, plain := packedLog(t)
	names := slices.Sorted(maps.Keys(plain))
	second := firstOf(t, names[1])
	want := func(from uint64) (positions []uint64) {
		for position := from; position <= l.Last(); position++ {
			positions = append(positions, position)
		}
		return positions
	}

	got, err := remnantPositions(fs, second)
	if err != nil || !slices.Equal(got, want(second+1)) {
		t.Errorf("after position %d: got positions %v and error %v, want all later ones", second, got, err)
	}

	got, err = remnantPositions(failingDisk{FS: fs, name: names[0], to: 1 << 20}, 0)
	if err != nil || !slices.Equal(got, want(second)) {
		t.Errorf("with an unreadable first segment: got positions %v and error %v, want all from %d", got, err, second)
	}

	overwriteAt(t, fs, names[0], segmentHeaderSize, make([]byte, 8))
	got, err = remnantPositions(fs, 0)
	if err != nil || !slices.Contains(got, second-1) || slices.Contains(got, 1) {
		t.Errorf("with a damaged first block: got positions %v and error %v, want %d but not 1", got, err, second-1)
	}
}

// A later erasure would miss the payloads in a temporary file that a failed compression has left.
func TestPack_PoisonsIfTemporaryFileStays(t *testing.T) {
	var isArmed atomic.Bool
	fs := failingWhen(vfs.NewMem(), func(op errorfs.Op) bool {
		return isArmed.Load() && (op.Kind == errorfs.OpRename || op.Kind == errorfs.OpRemove)
	})
	l := writtenLog(t, fs, func() string { return strings.Repeat("1", 500) }, 8<<10, 1)
	defer l.Close()
	isArmed.Store(true)
	if _, err := l.Pack(t.Context(), SegmentName(1), nil); !errors.Is(err, errTransient) || !l.Poisoned() {
		t.Errorf("Pack returned %v and poisoned the log = %t, want the failure and a poisoned log", err, l.Poisoned())
	}
}

// The failed sync of a corrected file may also have lost frames that were appended to it.
func TestCorrect_PoisonsIfSyncFails(t *testing.T) {
	mem := vfs.NewMem()
	var isArmed atomic.Bool
	fs := failingWhen(mem, func(op errorfs.Op) bool { return isArmed.Load() && op.Kind == errorfs.OpFileSync })
	l := createTest(t, fs, 1<<20, testScript(1, 3, 2))
	defer l.Close()
	name := SegmentName(1)
	overwriteAt(t, mem, name, segmentLogIDAt, []byte{testID[0] ^ 1})
	isArmed.Store(true)
	if err := l.Correct(fs, name); !errors.Is(err, errTransient) || !l.Poisoned() {
		t.Errorf("Correct returned %v and poisoned the log = %t, want the failure and a poisoned log", err, l.Poisoned())
	}
}

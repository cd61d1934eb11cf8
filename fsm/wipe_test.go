package fsm

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
)

// Files that arrive between Wipe and NoteWiped may bring the payloads back. They must not count as wiped, because nothing
// would look at them again.
func TestWipe_FilesReplacedMeanwhile(t *testing.T) {
	const secret = "Secretia"
	removals := map[string]func(*testing.T, *ledger, *Machine){
		"deletion": func(t *testing.T, l *ledger, m *Machine) {
			decided(t, m, l.add(deleting(t, m, DeleteTarget{Stream: "account-1"})...))
			release(t, l, m, func() {})
		},
		"erasure": func(t *testing.T, l *ledger, m *Machine) {
			decided(t, m, l.add(erasing(t, m, 2)))
			outcomes(t, m, releaseErased(t, l, m, unneeded(m)))
		},
	}
	// Each gives m files of the other machine, which has wiped nothing.
	arrivals := map[string]func(t *testing.T, other, m *Machine){
		"snapshot": func(t *testing.T, other, m *Machine) {
			from := openStore(t, other.opts.FS, other)
			other.savepoint.settle()
			take(t, other, from)
			restore(t, from, openStore(t, m.opts.FS, m), m)
		},
		"repair": func(t *testing.T, other, m *Machine) {
			name := m.DurableSegments()[0].Name
			err := vfs.CopyAcrossFS(other.opts.FS, other.opts.FS.PathJoin(other.image.logDir, name), m.opts.FS, name)
			if err := errors.Join(err, m.ReplaceSegment(name, name)); err != nil {
				t.Fatal(err)
			}
		},
	}
	for removal, remove := range removals {
		for arrival, arrive := range arrivals {
			t.Run(removal+" and "+arrival, func(t *testing.T) {
				other, m, l := openMachine(t, vfs.NewMem(), nil), openMachine(t, vfs.NewMem(), nil), newLedger(t)
				defer other.Close()
				defer m.Close()
				outcomes(t, other, l.logs)
				decided(t, other, l.add(appended(one("account-1", "Named", func(e *event.Event) { e.Data = []byte(`"` + secret + `"`) }))))
				for i := 0; len(other.image.log.Sealed(other.state.position)) == 0; i++ {
					decided(t, other, l.add(appended(paid("account-2", fmt.Sprint(i)))))
				}
				remove(t, l, other)
				outcomes(t, m, l.logs)
				m.savepoint.settle()
				take(t, m, openStore(t, m.opts.FS, m))
				decided(t, other, l.add(appended(paid("account-2", "later"))))
				hasSecret := func() bool {
					return strings.Contains(logBytes(t, m.opts.FS, m), hex.EncodeToString([]byte(secret)))
				}

				through, _ := m.Removable()
				replaced := m.Replaced()
				if err := m.Wipe(t.Context(), through, nil); err != nil || hasSecret() {
					t.Fatalf("the first wipe: %v, payload left: %t", err, hasSecret())
				}
				arrive(t, other, m)
				inPlace := removal == "erasure" && arrival == "snapshot" // the install links the file that was overwritten
				if !inPlace && !hasSecret() {
					t.Fatal("the payload has not come back")
				}
				if err := m.NoteWiped(through, replaced); !errors.Is(err, ErrFilesReplaced) {
					t.Errorf("note for the files from before: %v, want %v", err, ErrFilesReplaced)
				}
				if !wipe(t, m) || hasSecret() || m.Wiped() != through {
					t.Errorf("after the next removal: wiped through %d of %d, payload left: %t", m.Wiped(), through, hasSecret())
				}
			})
		}
	}
}

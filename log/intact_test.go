package eventlog

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// A spare copy may be ahead of the node or of another history, so only its sealed segments count, and never for the newest one.
func TestIntact_Spare(t *testing.T) {
	const segmentSize = 4096
	frames := testScript(4, 60, 3)
	all := testFiles(t, segmentSize, frames)
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return !strings.HasSuffix(name, ".seg") })
	if len(names) < 3 {
		t.Fatalf("got segments %q, want at least three", names)
	}
	first, second := names[0], names[1]
	lost := all[second][:segmentHeaderSize]
	endOfFirst := firstOf(t, second) - 1

	for _, c := range []struct {
		about      string
		own, spare map[string][]byte
		want       uint64
	}{
		{"a sealed segment", map[string][]byte{first: nil, second: lost}, all, endOfFirst},
		{"an unsealed segment", map[string][]byte{first: nil, second: lost}, map[string][]byte{first: all[first][:len(all[first])/2]}, 0},
		{"the newest segment", map[string][]byte{first: all[first], second: lost}, all, endOfFirst},
	} {
		intact, err := FindIntact(IntactOptions{
			FS: placeFiles(t, c.own), Dir: "log", SpareFS: placeFiles(t, c.spare), SpareDir: "log", Progress: func(uint64) error { return nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := intact.Last.Last; got != c.want {
			t.Errorf("with a spare for %s, the log ends at position %d, want %d", c.about, got, c.want)
		}
	}
}

// A misdirected write leaves a second copy of earlier records, which must not be exported twice.
func TestRemnants_IgnoresRepeatedRecords(t *testing.T) {
	name, frames := SegmentName(1), testScript(4, 3, 2)
	file := testFiles(t, 1<<20, frames)[name]
	fs := placeFiles(t, map[string][]byte{name: slices.Concat(file, file[segmentHeaderSize:])})

	var got, want []uint64
	for _, e := range allEvents(frames) {
		want = append(want, e.Position)
	}
	err := Remnants(fs, "log", 0, nil, func(r *Remnant) error {
		got = append(got, r.Event.Position)
		return nil
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got positions %v and %v, want %v", got, err, want)
	}
}

package eventlog

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// An excerpt is a range of a segment's frames. Overlapping excerpts can be joined into the original segment, and an excerpt of
// the whole segment equals the file. The same events have the same hash in both forms.
func TestExcerpt_JoinsToTheSegment(t *testing.T) {
	fs := vfs.NewMem()
	frames := testScript(3, 200, 4)
	l := createTest(t, fs, 4096, frames)
	defer closeTest(t, l)
	ends := map[uint64]bool{}
	for i := range frames {
		ends[frames[i].last()] = true
	}
	r := rand.New(rand.NewPCG(3, 3))
	sealed := l.Sealed(l.Last())
	if len(sealed) < 5 {
		t.Fatalf("only %d segments", len(sealed))
	}
	for _, s := range sealed {
		file := files(t, fs)[s.Name]
		whole, err := written(l.Excerpt(s.Base, s.Last, true))
		if err != nil || !bytes.Equal(whole, file) {
			t.Fatalf("%s: the whole segment differs: %v", s.Name, err)
		}
		var parts [][]byte
		first, last := s.Base, s.Base
		for next := s.Base; next <= s.Last; next++ {
			if !ends[next] || next < s.Last && r.IntN(3) > 0 {
				continue
			}
			part, err := written(l.Excerpt(first, next, false))
			if err != nil {
				t.Fatal(err)
			}
			if parts = append(parts, part); r.IntN(2) == 0 {
				first = next + 1 // otherwise the next excerpt overlaps this one
			}
			last = next
		}
		joined := JoinExcerpts(parts)
		if last != s.Last || !bytes.HasPrefix(file, joined) {
			t.Fatalf("%s: %d parts make something else", s.Name, len(parts))
		}
		a, aerr := CheckExcerpt(s.Name, bytes.NewReader(joined), int64(len(joined)), false)
		b, berr := CheckExcerpt(s.Name, bytes.NewReader(whole), int64(len(whole)), true)
		if aerr != nil || berr != nil || a.Hash != b.Hash || a.Last != s.Last || b.Last != s.Last {
			t.Fatalf("%s: %+v, %v; %+v, %v", s.Name, a, aerr, b, berr)
		}
		joined[len(joined)/2] ^= 1
		if _, err := CheckExcerpt(s.Name, bytes.NewReader(joined), int64(len(joined)), false); !isCorrupt(err) {
			t.Errorf("%s: a flipped bit: %v", s.Name, err)
		}
	}
	for p := uint64(1); p < l.Last(); p++ {
		if !ends[p] && sealed[0].Base <= p && p < sealed[0].Last {
			if _, err := l.Excerpt(1, p, false); !errors.Is(err, ErrInsideFrame) {
				t.Errorf("up to %d, inside a frame: %v", p, err)
			}
			if _, err := l.Excerpt(p+1, sealed[0].Last, false); !errors.Is(err, ErrInsideFrame) {
				t.Errorf("from %d, inside a frame: %v", p+1, err)
			}
		}
	}
	if _, err := l.Excerpt(1, l.Last(), false); !errors.Is(err, ErrNotFound) {
		t.Errorf("over several segments: %v", err)
	}
}

// written returns an excerpt's bytes, and checks that WriteTo and Read agree.
func written(e *Excerpt, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	if _, err := e.WriteTo(&b); err != nil {
		return nil, err
	}
	read, err := io.ReadAll(e)
	if !bytes.Equal(read, b.Bytes()) {
		return nil, errors.Join(err, errors.New("it reads something else than it writes"))
	}
	return read, err
}

// Copying a corrupt segment fails instead of propagating the corruption.
func TestExcerpt_Damaged(t *testing.T) {
	d := newDamagedLog(t, vfs.NewMem(), testScript(3, 200, 4))
	defer closeTest(t, d.Log)
	last := d.Sealed(d.Last())[1].Last
	for _, whole := range []bool{true, false} {
		if _, err := written(d.Excerpt(d.base, last, whole)); !isCorrupt(err) {
			t.Errorf("whole = %t: %v", whole, err)
		}
	}
}

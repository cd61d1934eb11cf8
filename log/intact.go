package eventlog

import (
	"errors"
	"io"
	"io/fs"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Intact is the longest verified sequence of frames, from position 1 on, in the segments of a stopped node.
//
// Each segment has up to three sources: the file as it is, the file with one flipped bit corrected (correct.go), and a
// spare copy. FindIntact takes the source with the most intact frames, and continues with the segment that begins at the
// next position. CopyTo then builds a log from the chosen sources.
type Intact struct {
	Last Frame // zero if there is no intact frame
	// Pristine is the position up to which the files can be read as they are. Later frames need CopyTo.
	Pristine uint64

	identity *segmentHeader
	parts    []intactPart
}

// intactPart is the verified beginning of one segment.
type intactPart struct {
	fs        vfs.FS
	path      string
	corrected bool // the file must be read with a flipped bit corrected
	spare     bool // the file is in IntactOptions.SpareDir
	sealed    bool // the frames are followed by their footer
	clean     bool // the file has nothing but the frames and, if sealed, the footer
	end       int64
	last      Frame
	identity  *segmentHeader
}

// IntactOptions are the options of FindIntact.
type IntactOptions struct {
	FS  vfs.FS
	Dir string
	// SpareFS, if not nil, has another copy of the log in SpareDir. Its sealed segments replace damaged or missing ones,
	// except for the newest. The caller must check that it has the same history.
	SpareFS  vfs.FS
	SpareDir string
	Progress func(position uint64) error // called before each segment; an error ends the search
}

// FindIntact verifies segments up to the first damage that has destroyed a frame. It reads past a single flipped bit and
// a lost footer. It needs no savepoint, and changes nothing.
func FindIntact(o IntactOptions) (*Intact, error) {
	bases, _, err := directory{o.FS, o.Dir}.list()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	intact := new(Intact)
	pristine := true
	for len(bases) > 0 && intact.Last.Last < bases[len(bases)-1] {
		if err := o.Progress(intact.Last.Last); err != nil {
			return nil, err
		}
		base := intact.Last.Last + 1
		name := SegmentName(base)
		path := o.FS.PathJoin(o.Dir, name)
		sources := []intactPart{{fs: o.FS, path: path}, {fs: o.FS, path: path, corrected: true}}
		if o.SpareFS != nil && base < bases[len(bases)-1] {
			sources = append(sources, intactPart{fs: o.SpareFS, path: o.SpareFS.PathJoin(o.SpareDir, name), spare: true})
		}
		best, err := intact.longest(sources)
		if err != nil || best.last.Last == 0 {
			return intact, err
		}
		if pristine && !best.corrected && !best.spare {
			intact.Pristine = best.last.Last
		}
		pristine = pristine && best.linkable()
		intact.parts = append(intact.parts, best)
		intact.Last = best.last
		intact.identity = best.identity
	}
	return intact, nil
}

// longest returns the source that continues the log furthest.
func (in *Intact) longest(sources []intactPart) (best intactPart, err error) {
	for _, source := range sources {
		nothingToCorrect := best.clean && source.corrected
		if best.sealed || nothingToCorrect {
			continue
		}
		if err := source.verify(in.identity, in.Last.Time); err != nil && !Lost(err) {
			return best, err
		}
		usable := source.sealed || !source.spare
		if usable && source.last.Last > best.last.Last {
			best = source
		}
	}
	return best, nil
}

// linkable reports whether the part is a sealed file of the node's own log that needs no change.
func (p *intactPart) linkable() bool { return p.sealed && !p.corrected && !p.spare }

// read opens the segment for use.
func (p *intactPart) read(use func(*file) error) error {
	t, err := openTrial(p.fs, p.path)
	if err != nil {
		return err
	}
	defer t.File.Close()
	if p.corrected {
		found, err := t.search()
		if err != nil {
			return err
		}
		if !found {
			return &CorruptError{File: p.path, Reason: "no single bit explains the damage"}
		}
	}
	f, err := t.open()
	if err != nil {
		return err
	}
	defer f.Close()
	return use(f)
}

// openTrial opens a segment read-only, without a correction. The caller must close the result's File.
func openTrial(fs vfs.FS, path string) (*trial, error) {
	fs = Unpacked(fs).Unwrap()
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &trial{File: f, fs: fs, path: path, size: info.Size(), bit: noBit}, nil
}

// verify finds the intact frames of a segment that follows the given header and time. They count even if it returns an error.
func (p *intactPart) verify(before *segmentHeader, time int64) error {
	return p.read(func(f *file) (err error) {
		p.identity, err = f.follows(before)
		if err != nil {
			return err
		}
		end, err := f.trailer()
		if err != nil && !isCorrupt(err) {
			return err
		}
		checked := newCheckedPart(f)
		reader := f.frames(f.size)
		defer reader.release()
		reader.hash = checked.sum
		checked.lastTime = time
		var offsets []uint32
		var d decoder
		for reader.off < f.size && reader.off != end.footer {
			offsets, err = reader.readFrame(checked.last+1, checked.lastTime, offsets[:0], &d)
			if err != nil {
				return err
			}
			checked.add(&reader.frame, offsets)
			p.last = reader.frame.summary()
			p.end = reader.off
		}
		if reader.off == f.size {
			p.clean = true
			return nil
		}
		if packed, ok := f.File.(*packedFile); ok {
			if err := packed.copyTable(io.Discard); err != nil {
				return f.corrupt(segmentHeaderSize, err)
			}
		}
		p.sealed, err = f.endsWith(reader.off, checked.footer())
		p.clean = p.sealed
		return err
	})
}

// CopyTo writes a log with exactly the intact frames into the empty directory dir. It calls link for the sealed
// segments that need no change, and does not sync those.
func (in *Intact) CopyTo(fs vfs.FS, dir string, link func(fs vfs.FS, from, to string) error) error {
	to := directory{fs, dir}
	for i, p := range in.parts {
		name := p.fs.PathBase(p.path)
		var err error
		if p.linkable() {
			err = link(fs, p.path, to.join(name))
		} else {
			seal := i+1 < len(in.parts) // only the newest segment may lack a footer
			err = to.replace(name, func(w vfs.File) error { return p.writeTo(w, seal) })
		}
		if err != nil {
			return err
		}
	}
	return to.sync()
}

// writeTo writes the header and the intact frames uncompressed and, if seal is true, a new footer.
func (p *intactPart) writeTo(w io.Writer, seal bool) error {
	return p.read(func(f *file) error {
		if _, err := io.Copy(w, io.NewSectionReader(f, 0, p.end)); err != nil {
			return err
		}
		if !seal {
			return nil
		}

		t := newCheckedPart(f)
		if err := t.extend(f, p.end, math.MaxUint64, nil); err != nil {
			return err
		}
		_, err := w.Write(t.footer())
		return err
	})
}

package importer

import (
	"io"
	"iter"
	"os"

	"cairn/feature/backup"
)

// pastFile is an input file of historical events for a new log.
type pastFile struct {
	name    string // message prefix: the file name and a space, or empty for a single file
	in      io.Reader
	regular *os.File // nil if the input is not seekable
}

// mergePast merges the events of several files by time. Ties go to the earlier file.
func mergePast(files []iter.Seq2[backup.Past, error]) iter.Seq2[backup.Past, error] {
	if len(files) == 1 {
		return files[0]
	}
	type head struct {
		past backup.Past
		err  error
		next func() (backup.Past, error, bool)
	}
	return func(yield func(backup.Past, error) bool) {
		var heads []*head
		for _, file := range files {
			next, stop := iter.Pull2(file)
			defer stop()
			h := &head{next: next}
			var more bool
			h.past, h.err, more = next()
			if more {
				heads = append(heads, h)
			}
		}

		for len(heads) > 0 {
			earliest := 0
			for i, h := range heads {
				if h.err == nil && h.past.Time < heads[earliest].past.Time {
					earliest = i
				}
			}
			h := heads[earliest]
			if !yield(h.past, h.err) || h.err != nil {
				return
			}
			var more bool
			h.past, h.err, more = h.next()
			if !more {
				heads = append(heads[:earliest], heads[earliest+1:]...)
			}
		}
	}
}

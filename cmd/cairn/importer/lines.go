package importer

import (
	"bufio"
	"bytes"

	"cairn/cmd/cairn/textfile"
)

type line struct {
	text   []byte
	number int // from 1
}

// lineReader reads lines and skips blank ones.
type lineReader struct {
	r      *bufio.Reader
	number int
	raw    []byte // the last line, with the white space around it
}

// maxLine exceeds the size of any event. It bounds memory use for a file that is not NDJSON.
const maxLine = 16 << 20

// next returns the next line, whose text the caller may keep, or io.EOF.
func (r *lineReader) next() (line, error) {
	for {
		text, err := textfile.ReadLine(r.r, maxLine, "NDJSON")
		if err != nil {
			return line{}, err
		}
		r.number++
		if trimmed := bytes.TrimSpace(text); len(trimmed) > 0 {
			r.raw = text
			return line{trimmed, r.number}, nil
		}
	}
}

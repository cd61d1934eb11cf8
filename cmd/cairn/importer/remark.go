package importer

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
)

var (
	// remark matches a comment line or a Markdown code fence, neither of which can occur in valid JSON.
	remark = regexp.MustCompile("^\\s*(?:#|//|```\\w*\\s*$|/\\*[^*]*\\*/\\s*$)")
	// jsonStart matches a first line that is much more likely to be JSON than a table.
	jsonStart = regexp.MustCompile(`^(?:\{\s*(?:"|$)|\[\s*(?:\{|$))`)
	// bracketedName matches the beginning of a header such as [Date],[Amount].
	bracketedName = regexp.MustCompile(`^\[\pL[^\]",]*\][,;|\t]`)
	// yamlStart matches the first line of YAML, and the comments above it.
	yamlStart = regexp.MustCompile("^(?:(?:#|```).*\\n\\s*)*(?:---\\s|- +[\\w\"]+: |\\w+:\\s*\\n\\s*- )")

	byteOrderMark = []byte("\ufeff")
)

// maxRemarks limits the bytes of comments that may precede JSON.
const maxRemarks = 32 << 10

// skipRemarks returns the first non-comment line at or after l, or else the last line. It appends the lines that it reads to head.
func skipRemarks(lines *lineReader, l line, head []byte) (line, []byte, error) {
	for remark.Match(l.text) && len(head) < maxRemarks {
		next, err := lines.next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return l, head, err
		}
		blank := bytes.Repeat([]byte("\n"), next.number-l.number-1)
		head = append(head, blank...)
		head = append(head, lines.raw...)
		l = next
	}
	return l, head, nil
}

// otherFormat returns an error if begin looks like YAML, or like JSON preceded by other text. first is its first line number.
func otherFormat(begin []byte, first int) error {
	if yamlStart.Match(begin) {
		return errors.New("it looks like YAML: convert it to JSON first, for example with yq")
	}
	number := first
	for l := range bytes.Lines(begin) {
		if jsonStart.Match(bytes.TrimSpace(l)) {
			return fmt.Errorf("JSON begins in line %d: remove the lines above it, or begin them with #", number)
		}
		number++
	}
	return nil
}

// withoutRemarks filters multi-line JSON. It blanks comment lines and drops the byte order marks of concatenated files.
type withoutRemarks struct {
	r        *bufio.Reader
	rest     []byte // unread part of the last chunk from r
	err      error  // returned once rest is consumed
	isWithin bool   // r is in the middle of a line
}

func (w *withoutRemarks) Read(b []byte) (int, error) {
	for len(w.rest) == 0 {
		if w.err != nil {
			return 0, w.err
		}
		w.rest, w.err = w.r.ReadSlice('\n')
		isLong := errors.Is(w.err, bufio.ErrBufferFull)
		if isLong {
			w.err = nil
		}
		if !w.isWithin {
			w.rest = bytes.TrimPrefix(w.rest, byteOrderMark)
			if !isLong && remark.Match(w.rest) {
				w.rest = []byte("\n")
			}
		}
		w.isWithin = isLong
	}
	n := copy(b, w.rest)
	w.rest = w.rest[n:]
	return n, nil
}

package textfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
)

// ReadLine returns the next line with its line ending, if it has one, or io.EOF. format names the expected kind of file
// in the error for a line of more than limit bytes.
func ReadLine(r *bufio.Reader, limit int, format string) (line []byte, err error) {
	for {
		part, err := r.ReadSlice('\n')
		switch line = append(line, part...); {
		case len(line) > limit:
			return nil, fmt.Errorf("it is longer than %d bytes; the file may not be %s", limit, format)
		case err == nil || errors.Is(err, io.EOF) && len(line) > 0:
			return line, nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, err
		}
	}
}

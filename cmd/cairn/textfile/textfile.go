// Package textfile decodes the text files that users pass to cairn, in any common encoding. Its errors explain how to
// convert a file that cannot be read. It has no state.
//
// It also writes files that must be private, or public.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/runes"
	"golang.org/x/text/transform"
)

const bufferSize = 64 << 10

// These are the byte order marks of UTF-8 and UTF-16.
const (
	utf8Mark         = "\ufeff"
	littleEndianMark = "\xff\xfe"
	bigEndianMark    = "\xfe\xff"
)

// ToUTF8 returns a reader of r as UTF-8 without a byte order mark. It converts UTF-16, which Windows uses for files and
// pipes, and detects it by its byte order mark or a zero byte in the first character.
func ToUTF8(r io.Reader) *bufio.Reader {
	text := bufio.NewReaderSize(r, bufferSize)
	if err := checkFormat(text); err != nil {
		return bufio.NewReader(errorReader{err})
	}

	mark, _ := text.Peek(len(utf8Mark))
	var order unicode.Endianness
	switch {
	case bytes.Equal(mark, []byte(utf8Mark)):
		_, _ = text.Discard(len(mark))
		return text
	case bytes.HasPrefix(mark, []byte(littleEndianMark)), len(mark) >= 2 && mark[0] != 0 && mark[1] == 0:
		order = unicode.LittleEndian
	case bytes.HasPrefix(mark, []byte(bigEndianMark)), len(mark) >= 2 && mark[0] == 0 && mark[1] != 0:
		order = unicode.BigEndian
	default:
		begin, _ := text.Peek(text.Buffered())
		firstCR := bytes.IndexByte(begin, '\r')
		// A CR at the end of the buffer may be the first half of a CRLF.
		endsLinesWithCR := firstCR >= 0 && firstCR < len(begin)-1 && !bytes.Contains(begin, []byte("\n"))
		if endsLinesWithCR {
			return bufio.NewReaderSize(transform.NewReader(text, runes.Map(lineEnd)), bufferSize)
		}
		return text
	}

	decoder := unicode.UTF16(order, unicode.UseBOM).NewDecoder()
	return bufio.NewReaderSize(transform.NewReader(text, decoder), bufferSize)
}

// otherFormats lists the magic bytes of unsupported formats that users often pass as text files.
var otherFormats = []struct{ begin, what string }{
	{"\x1f\x8b", "compressed with gzip: zcat FILE | cairn …"},
	{"\x28\xb5\x2f\xfd", "compressed with zstd: zstdcat FILE | cairn …"},
	{"\xfd7zXZ", "compressed with xz: xzcat FILE | cairn …"},
	{"PK\x03\x04", "an archive (zip) or a spreadsheet (xlsx, ods): unpack it, or save the sheet with File > Save as, as CSV UTF-8"},
	{"\xd0\xcf\x11\xe0", "an old spreadsheet (xls), or one with a password: save the sheet with File > Save as, as CSV UTF-8"},
	{"\xff\xfe\x00\x00", "a text in UTF-32: convert it first, iconv -f UTF-32 -t UTF-8"},
	{"\x00\x00\xfe\xff", "a text in UTF-32: convert it first, iconv -f UTF-32 -t UTF-8"},
}

func checkFormat(r *bufio.Reader) error {
	const longestMagic = 5 // that of xz
	begin, _ := r.Peek(longestMagic)
	for _, o := range otherFormats {
		if bytes.HasPrefix(begin, []byte(o.begin)) {
			return errors.New("it is " + o.what)
		}
	}
	return nil
}

type errorReader struct{ err error }

func (u errorReader) Read([]byte) (int, error) { return 0, u.err }

// lineEnd replaces CR by LF. Some spreadsheets end lines with CR alone.
func lineEnd(r rune) rune {
	if r == '\r' {
		return '\n'
	}
	return r
}

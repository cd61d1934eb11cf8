package textfile

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/transform"
)

// Decode converts r from the named encoding to UTF-8. A byte order mark overrides name. If name is empty, ToUTF8 detects the encoding.
func Decode(r io.Reader, name string) (*bufio.Reader, error) {
	if name == "" {
		return ToUTF8(r), nil
	}
	encoding, err := ianaindex.IANA.Encoding(name)
	if err != nil || encoding == nil {
		return nil, fmt.Errorf("--encoding: %q is not known; use a name such as windows-1252, IBM850, macintosh, Shift_JIS or GBK", name)
	}

	text := bufio.NewReaderSize(r, bufferSize)
	mark, _ := text.Peek(len(utf8Mark))
	hasUTF8Mark := bytes.HasPrefix(mark, []byte(utf8Mark))
	hasUTF16Mark := bytes.HasPrefix(mark, []byte(littleEndianMark)) || bytes.HasPrefix(mark, []byte(bigEndianMark))
	if hasUTF8Mark || hasUTF16Mark || checkFormat(text) != nil {
		return ToUTF8(text), nil
	}
	return ToUTF8(transform.NewReader(text, encoding.NewDecoder())), nil
}

// codePages are common legacy encodings, which cannot be told apart by their bytes.
var codePages = []struct {
	name string
	page *charmap.Charmap
}{
	{"windows-1252", charmap.Windows1252}, {"windows-1250", charmap.Windows1250}, {"windows-1251", charmap.Windows1251},
	{"IBM850", charmap.CodePage850}, {"macintosh", charmap.Macintosh},
}

// CheckEncoding returns an error if text is not UTF-8. The error shows the first affected word as decoded with each common code page.
func CheckEncoding(text []byte) error {
	if utf8.Valid(text) {
		return nil
	}

	word := firstInvalidWord(text)
	isImplausible := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.Is(unicode.Sc, r) }
	var readings []string
	for _, p := range codePages {
		decoded, err := p.page.NewDecoder().String(string(word))
		if err == nil && !strings.ContainsFunc(decoded, isImplausible) {
			readings = append(readings, fmt.Sprintf("--encoding %s reads %q", p.name, decoded))
		}
	}
	if readings == nil {
		return fmt.Errorf("it is not UTF-8 at %q; name its encoding with --encoding, or save it as UTF-8", word)
	}
	return fmt.Errorf("it is not UTF-8; name its encoding: %s", strings.Join(readings, ", "))
}

// firstInvalidWord returns the word around the first byte of text that is not UTF-8.
func firstInvalidWord(text []byte) []byte {
	firstInvalid := 0
	for firstInvalid < len(text) {
		r, size := utf8.DecodeRune(text[firstInvalid:])
		if r == utf8.RuneError && size <= 1 {
			break
		}
		firstInvalid += size
	}

	endsWord := func(r rune) bool { return r < utf8.RuneSelf && !unicode.IsLetter(r) }
	begin := bytes.LastIndexFunc(text[:firstInvalid], endsWord) + 1
	end := len(text)
	tailLen := bytes.IndexFunc(text[firstInvalid:], endsWord)
	if tailLen >= 0 {
		end = firstInvalid + tailLen
	}

	const maxTailLen = 20
	return text[begin:min(end, firstInvalid+maxTailLen)]
}

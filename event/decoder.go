package event

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"strconv"
	"strings"
)

// Text reads a string.
func (d *Decoder) Text(to *string) error {
	if d.dec.PeekKind() != '"' {
		return d.wrongKind("must be a string")
	}
	tok, err := d.dec.ReadToken()
	if err != nil {
		return err
	}
	*to = tok.String()
	return nil
}

// Texts reads an array of strings, and returns a *TooLargeError if it has more than most elements. The count is limited
// because even empty strings use memory.
func (d *Decoder) Texts(to *[]string, most int) error {
	*to = nil
	count := 0
	err := d.Array("must be an array of strings", func() error {
		count++
		if count > most {
			return d.dec.SkipValue() // elements over the limit are only counted
		}
		var s string
		if err := d.Text(&s); err != nil {
			return err
		}
		*to = append(*to, s)
		return nil
	})
	if err != nil {
		return err
	}
	if count > most {
		return &TooLargeError{Size: count, Limit: most}
	}
	return nil
}

// CountTexts skips the next value and returns how many strings in it are elements of arrays. It
// allocates no memory for them.
func (d *Decoder) CountTexts() (n int, err error) {
	depth := d.dec.StackDepth()
	for {
		token, err := d.dec.ReadToken()
		if err != nil {
			return 0, err
		}
		container, _ := d.dec.StackIndex(d.dec.StackDepth())
		if token.Kind() == '"' && container == '[' {
			n++
		}
		if d.dec.StackDepth() == depth {
			return n, nil
		}
	}
}

// Array reads an array, calling element once per element to consume it from d. If the next value is not an array, it
// returns an error with the message otherwise.
func (d *Decoder) Array(otherwise string, element func() error) error {
	if d.dec.PeekKind() != '[' {
		return d.wrongKind(otherwise)
	}
	if _, err := d.dec.ReadToken(); err != nil {
		return err
	}
	for d.dec.PeekKind() != ']' {
		if err := element(); err != nil {
			return err
		}
	}
	_, err := d.dec.ReadToken()
	return err
}

// Uint64 reads a non-negative integer.
func (d *Decoder) Uint64(to *uint64) error { return d.uint(to, 64) }

// Uint32 reads an integer from 0 to 2^32-1.
func (d *Decoder) Uint32(to *uint32) error {
	var v uint64
	err := d.uint(&v, 32)
	*to = uint32(v)
	return err
}

func (d *Decoder) uint(to *uint64, bits int) error {
	if d.dec.PeekKind() != '0' {
		return d.wrongKind("must be a whole number, 0 or more")
	}
	tok, err := d.dec.ReadToken()
	if err != nil {
		return err
	}
	*to, err = strconv.ParseUint(Digits(tok.String()), 10, bits)
	if err != nil {
		return errors.New("must be a whole number, 0 or more")
	}
	return nil
}

// Digits rewrites an integral JSON number such as 1.0 or 1e3 in plain integer notation, because JSON Schema treats such
// numbers as integers. It returns any other input unchanged, including numbers with more than 20 digits.
func Digits(number string) string {
	if !strings.ContainsAny(number, ".eE") || !jsontext.Value(number).IsValid() || jsontext.Value(number).Kind() != '0' {
		return number
	}

	d, err := parseDecimal(strings.TrimSpace(number))
	if err != nil {
		return number
	}
	const maxUint64Digits = 20
	hasFraction := d.exponent < int64(len(d.digits))
	if hasFraction || d.exponent > maxUint64Digits {
		return number
	}
	if d.digits == "" {
		return "0"
	}

	digits := d.digits + strings.Repeat("0", int(d.exponent)-len(d.digits))
	if d.negative {
		return "-" + digits
	}
	return digits
}

// Place reads a position or version, given either as an integer or as a string that includes the log ID: "123@<log
// id>".
func (d *Decoder) Place(to *uint64, log *string) error {
	if d.dec.PeekKind() != '"' {
		return d.Uint64(to)
	}
	var s string
	if err := d.Text(&s); err != nil {
		return err
	}

	number, logID, _ := strings.Cut(s, "@")
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil || logID == "" || len(logID) > MaxID || strconv.FormatUint(n, 10) != number {
		return errors.New(`must be a whole number, 0 or more, optionally with the id of its log, such as "123@<log id>"`)
	}
	*to = n
	*log = logID
	return nil
}

// Bool reads true or false.
func (d *Decoder) Bool(to *bool) error {
	kind := d.dec.PeekKind()
	if kind != 't' && kind != 'f' {
		return d.wrongKind("must be true or false")
	}
	_, err := d.dec.ReadToken()
	*to = kind == 't'
	return err
}

// IsBool reports whether the next value is true or false.
func (d *Decoder) IsBool() bool {
	kind := d.dec.PeekKind()
	return kind == 't' || kind == 'f'
}

// Value reads any value and returns a copy of its text, without insignificant white space.
func (d *Decoder) Value(to *[]byte) error {
	v, err := d.dec.ReadValue()
	if err != nil {
		return err
	}
	v = bytes.Clone(v)
	if hasSpace(v) {
		if err := v.Compact(jsontext.PreserveRawStrings(true)); err != nil {
			return err
		}
	}
	*to = v
	return nil
}

// hasSpace reports whether v may contain insignificant white space. It also reports white space
// within strings.
func hasSpace(v []byte) bool {
	return bytes.IndexByte(v, ' ') >= 0 || bytes.IndexByte(v, '\n') >= 0 || bytes.IndexByte(v, '\t') >= 0 || bytes.IndexByte(v, '\r') >= 0
}

// Object is like Value, but requires a JSON object.
func (d *Decoder) Object(to *[]byte) error {
	if d.dec.PeekKind() != '{' {
		return d.wrongKind("must be an object")
	}
	return d.Value(to)
}

// Raw reads any value and returns its JSON unchanged. The slice is valid until the next call on d.
func (d *Decoder) Raw() ([]byte, error) { return d.dec.ReadValue() }

// Base64 reads a string of base64 (RFC 4648, section 4).
func (d *Decoder) Base64(to *[]byte) error {
	var s string
	if err := d.Text(&s); err != nil {
		return err
	}
	b, err := base64.StdEncoding.Strict().DecodeString(s)
	if err != nil {
		return errors.New("must be base64 with padding")
	}
	*to = b
	return nil
}

// Null reads the next value if it is null, and reports whether it was.
func (d *Decoder) Null() bool {
	if d.dec.PeekKind() != 'n' {
		return false
	}
	_, err := d.dec.ReadToken()
	return err == nil
}

// Skip skips the next value.
func (d *Decoder) Skip() error { return d.dec.SkipValue() }

// wrongKind skips a value of an unexpected JSON type and returns an error with the message otherwise. If the value is
// not valid JSON, it returns the syntax error instead.
func (d *Decoder) wrongKind(otherwise string) error {
	if _, err := d.dec.ReadValue(); err != nil {
		return err
	}
	return errors.New(otherwise)
}

package schema

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Patterns in a JSON Schema are regular expressions of ECMA-262. They are matched with RE2, whose
// time is bounded. fromECMA translates a pattern to the syntax of RE2.

// errOnlyRE2 signals that a pattern uses RE2-only syntax, such as (?i). The whole pattern is then compiled as RE2.
var errOnlyRE2 = errors.New("this is not syntax of ECMA-262")

// unboundedError reports regular expression syntax that cannot be matched in bounded time.
type unboundedError struct{ what, instead string }

func (e *unboundedError) Error() string {
	return fmt.Sprintf("%s is not supported, because matching could take too long%s", e.what, e.instead)
}

const (
	lineEnds = `\n\r\x{2028}\x{2029}`
	spaces   = `\t-\r \x{a0}\x{1680}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}\x{feff}`
	// notSpaces are all characters that are not in spaces.
	notSpaces = `\x{0}-\x{8}\x{e}-\x{1f}!-\x{9f}\x{a1}-\x{167f}\x{1681}-\x{1fff}\x{200b}-\x{2027}\x{202a}-\x{202e}\x{2030}-\x{205e}` +
		`\x{2060}-\x{2fff}\x{3001}-\x{fefe}\x{ff00}-\x{10ffff}`
)

// translation translates one pattern in a single pass, which consumes rest and writes to out. For example, (?<id>\u0041)
// becomes (?:\x{41}).
type translation struct {
	rest    string
	out     strings.Builder
	classes int // number of \p classes; each has the weight of a long pattern
}

// fromECMA translates a pattern to the syntax of RE2, and returns how many \p classes it has. It
// does not find all syntax errors, because RE2 does.
func fromECMA(source string) (re2 string, classes int, err error) {
	t := &translation{rest: source}
	for t.rest != "" {
		if err := t.next(); err != nil {
			return "", 0, err
		}
	}
	return t.out.String(), t.classes, nil
}

// skip skips a prefix, and reports whether it was there.
func (t *translation) skip(prefix string) bool {
	rest, ok := strings.CutPrefix(t.rest, prefix)
	t.rest = rest
	return ok
}

func (t *translation) next() error {
	switch {
	case t.skip("."):
		t.out.WriteString("[^" + lineEnds + "]")
	case t.skip("[^]"):
		t.out.WriteString(`[\x{0}-\x{10ffff}]`)
	case t.skip("[]"):
		t.out.WriteString(`[^\x{0}-\x{10ffff}]`)
	case t.skip("["):
		return t.class()
	case t.skip(`\`):
		return t.escape(false /* inClass */)
	case t.skip("("):
		return t.group()
	default:
		_, size := utf8.DecodeRuneInString(t.rest)
		t.out.WriteString(t.rest[:size])
		t.rest = t.rest[size:]
	}
	return nil
}

func (t *translation) group() error {
	const instead = `: use "allOf" to check several patterns, and "not" for a pattern that must not match`
	switch {
	case t.skip("?="), t.skip("?!"):
		return &unboundedError{"lookahead, (?=…) and (?!…),", instead}
	case t.skip("?<="), t.skip("?<!"):
		return &unboundedError{"lookbehind, (?<=…) and (?<!…),", instead}
	case t.skip("?<"):
		_, rest, ok := strings.Cut(t.rest, ">")
		if !ok {
			return errors.New("the name of a group has no end")
		}
		t.rest = rest // the names of groups are not used
	case t.skip("?:"):
	case strings.HasPrefix(t.rest, "?"):
		return errOnlyRE2
	}
	t.out.WriteString("(?:")
	return nil
}

// class translates the part after '['.
func (t *translation) class() error {
	t.out.WriteByte('[')
	if t.skip("^") {
		t.out.WriteByte('^')
	}

	for t.rest != "" {
		switch {
		case t.skip("]"):
			t.out.WriteByte(']')
			return nil
		case strings.HasPrefix(t.rest, "[:"):
			return errOnlyRE2
		case t.skip("["):
			t.out.WriteString(`\[`)
		case t.skip(`\`):
			if err := t.escape(true /* inClass */); err != nil {
				return err
			}
		default:
			_, size := utf8.DecodeRuneInString(t.rest)
			t.out.WriteString(t.rest[:size])
			t.rest = t.rest[size:]
		}
	}
	return nil // RE2 reports the missing ']'
}

// escape translates the part after '\'.
func (t *translation) escape(inClass bool) error {
	if t.rest == "" {
		t.out.WriteByte('\\')
		return nil
	}

	c := t.rest[0]
	t.rest = t.rest[1:]
	switch c {
	case 'd', 'D', 'w', 'W', 't', 'n', 'v', 'f', 'r':
		t.out.Write([]byte{'\\', c})
	case 's':
		t.set(spaces, inClass)
	case 'S':
		t.set(notSpaces, inClass)
	case 'b', 'B':
		switch {
		case !inClass:
			t.out.Write([]byte{'\\', c})
		case c == 'b':
			t.out.WriteString(`\x{8}`)
		default:
			return errOnlyRE2
		}
	case 'p', 'P':
		return t.property(c == 'P', inClass)
	case 'u', 'x', 'c', '0':
		return t.codePoint(c)
	case 'k', '1', '2', '3', '4', '5', '6', '7', '8', '9':
		return &unboundedError{`a reference to a group, \` + string(c) + `,`, ""}
	default:
		if c >= utf8.RuneSelf || c == '_' || unicode.IsLetter(rune(c)) {
			return errOnlyRE2
		}
		t.out.Write([]byte{'\\', c})
	}
	return nil
}

// set writes ranges as a class, or into the class that is being written.
func (t *translation) set(ranges string, inClass bool) {
	if !inClass {
		ranges = "[" + ranges + "]"
	}
	t.out.WriteString(ranges)
}

// codePoint translates \u0041, \u{1f600}, \ud83d\ude00, \x41, \cA and \0.
func (t *translation) codePoint(kind byte) error {
	digits := 4
	braced := false
	switch kind {
	case 'x':
		digits = 2
	case '0':
		t.write(0)
		return nil
	case 'c':
		if t.rest == "" || !unicode.IsLetter(rune(t.rest[0])) || t.rest[0] >= utf8.RuneSelf {
			return errors.New(`\c must be followed by a letter`)
		}
		const controlMask = 0x1f // \cA and \ca are both U+0001
		t.write(rune(t.rest[0] & controlMask))
		t.rest = t.rest[1:]
		return nil
	default:
		braced = t.skip("{")
		if braced {
			digits = strings.IndexByte(t.rest, '}')
		}
	}

	r, err := t.hex(digits)
	if err != nil && kind == 'x' {
		return errOnlyRE2 // such as \x{41}
	}
	if braced {
		t.skip("}")
	} else if utf16.IsSurrogate(r) && t.skip(`\u`) {
		low, lowErr := t.hex(4)
		r = utf16.DecodeRune(r, low)
		if lowErr != nil || r == utf8.RuneError {
			err = errors.New("one half of a surrogate pair is missing")
		}
	}
	if err == nil && utf16.IsSurrogate(r) {
		err = errors.New("one half of a surrogate pair is missing")
	}
	t.write(r)
	return err
}

func (t *translation) hex(digits int) (rune, error) {
	if digits < 1 || digits > len(t.rest) {
		return 0, errors.New(`an escape does not have enough digits: write it like \u00e9, \u{1f600} or \xe9`)
	}
	n, err := strconv.ParseUint(t.rest[:digits], 16, 32)
	if err != nil || n > unicode.MaxRune {
		return 0, fmt.Errorf("%q is not a code point", t.rest[:digits])
	}
	t.rest = t.rest[digits:]
	return rune(n), nil
}

func (t *translation) write(r rune) { fmt.Fprintf(&t.out, `\x{%x}`, r) }

// property translates \p{…}: a general category, or a script.
func (t *translation) property(negated, inClass bool) error {
	if !t.skip("{") {
		return errOnlyRE2 // such as \pL
	}
	name, rest, ok := strings.Cut(t.rest, "}")
	if !ok {
		return errors.New(`\p{ has no end`)
	}

	t.rest = rest
	t.classes++
	key := property{name, negated}
	if cached, ok := properties.Load(key); ok {
		t.set(cached.(string), inClass)
		return nil
	}

	table := tableOf(name)
	if table == nil {
		return fmt.Errorf(`\p{%s} is unknown: use a general category, such as \p{L} or \p{Lu}, or a script, such as \p{Script=Greek}`, clip(name))
	}
	ranges := classRanges(table, negated)
	properties.Store(key, ranges)
	t.set(ranges, inClass)
	return nil
}

package expr

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"unicode/utf8"
)

// Pattern is a regular expression (RE2) that has the same meaning and the same cost on every node.
// Both follow from its source, and not from how a version of Go compiles it.
type Pattern struct {
	*regexp.Regexp
	source string
	weight int
}

// String returns the source.
func (p *Pattern) String() string { return p.source }

// maxRepeats is how many copies of a part counted repeats such as {2,5} may make. Nested repeats
// multiply.
const maxRepeats = 1000

// MaxPatterns is the highest total weight of the patterns of one expression or schema.
const MaxPatterns = 1 << 14

// classWeight is the cost of a large character class, such as \p{L}, expressed in pattern bytes.
const classWeight = 64

// CompilePattern compiles a pattern of up to most bytes. It refuses patterns that RE2 does not
// support, and patterns whose meaning depends on the version of Unicode.
func CompilePattern(source string, most int) (*Pattern, error) {
	return CompileTranslated(source, source, most, 0)
}

// CompileTranslated is CompilePattern for a source in another syntax. re2 is its translation, whose
// length does not count. classes is how many large classes of characters the source has.
func CompileTranslated(source, re2 string, most, classes int) (*Pattern, error) {
	if len(source) > most {
		return nil, fmt.Errorf("the pattern has %d bytes, the most is %d", len(source), most)
	}
	tree, err := syntax.Parse(re2, syntax.Perl&^syntax.UnicodeGroups)
	if err != nil {
		if _, unicodeErr := syntax.Parse(re2, syntax.Perl); unicodeErr == nil {
			return nil, errors.New(`a pattern has no \p classes: what they hold depends on the version of Unicode`)
		}
		return nil, err
	}

	repeats, err := repeatsOf(tree)
	if err != nil {
		return nil, err
	}
	size := max(len(source), 1) + classes*classWeight
	weight := size * repeats
	if weight > MaxPatterns {
		return nil, fmt.Errorf("the pattern is too complex: %d bytes times %d copies that its repeats make, the most is %d", size, repeats, MaxPatterns)
	}

	re, err := regexp.Compile(re2)
	if err != nil {
		return nil, err
	}
	return &Pattern{re, source, weight}, nil
}

// Weight returns the cost of matching one byte: the bytes of the pattern, times the copies that its
// repeats make.
func (p *Pattern) Weight() int { return p.weight }

// Steps returns how many steps it takes to match a text of that many bytes.
func (p *Pattern) Steps(bytes int) int { return 1 + (bytes+1)*p.weight>>3 }

// repeatsOf returns the largest expansion factor of the counted repeats in a pattern. Nested repeats multiply.
func repeatsOf(re *syntax.Regexp) (int, error) {
	if re.Flags&syntax.FoldCase != 0 && foldsBeyondASCII(re) {
		return 0, errors.New("a pattern ignores case (?i) in ASCII only: other letters depend on the version of Unicode")
	}
	factor := 1
	for _, sub := range re.Sub {
		n, err := repeatsOf(sub)
		if err != nil {
			return 0, err
		}
		factor = max(factor, n)
	}
	if re.Op == syntax.OpRepeat {
		copies := max(re.Min, re.Max, 1)
		if re.Max < 0 {
			copies = re.Min + 1
		}
		factor *= copies
	}
	if factor > maxRepeats {
		return 0, fmt.Errorf("the pattern is too complex: its repeats make more than %d copies of a part", maxRepeats)
	}
	return factor, nil
}

// The only two letters beyond ASCII that are another case of an ASCII letter: ſ of s, and K
// (Kelvin) of k. No version of Unicode adds others.
const (
	longS  = 0x17f
	kelvin = 0x212a
)

// foldsBeyondASCII reports whether a part that ignores case has letters whose other cases depend on
// a Unicode table.
func foldsBeyondASCII(re *syntax.Regexp) bool {
	switch re.Op {
	case syntax.OpLiteral:
		for _, r := range re.Rune {
			if r >= utf8.RuneSelf && r != longS && r != kelvin {
				return true
			}
		}
	case syntax.OpCharClass:
		return !plainClass(re.Rune)
	}
	return false
}

// plainClass reports whether a class, given by its ranges, contains either all characters beyond
// ASCII or none. longS and kelvin don't count.
func plainClass(ranges []rune) bool {
	inClass := func(r rune) bool {
		for i := 0; i < len(ranges); i += 2 {
			if ranges[i] <= r && r <= ranges[i+1] {
				return true
			}
		}
		return false
	}

	includesNonASCII := inClass(utf8.RuneSelf)
	deviates := func(r rune) bool { return inClass(r) != includesNonASCII && r != longS && r != kelvin }
	for i := 0; i < len(ranges); i += 2 {
		// Membership changes only where a range begins, and after its end.
		for _, r := range []rune{ranges[i], ranges[i+1] + 1} {
			if r >= utf8.RuneSelf && r <= utf8.MaxRune && deviates(r) {
				return false
			}
			if r > utf8.RuneSelf && deviates(r-1) {
				return false
			}
		}
	}
	return true
}

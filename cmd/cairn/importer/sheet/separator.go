package sheet

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// separators lists the field separators that can be detected. Ties go to the earlier one.
var separators = []rune{',', ';', '\t', '|'}

// fit scores how well a separator splits a text into cells. The scores are declared in order of priority.
type fit struct {
	separator rune
	named     int // 1 if some line has all columns named in the options
	agree     int // lines with the most common cell count, minus later lines that deviate
	values    int // number of numeric cells in the lines with that count
	cells     int // the most common number of cells per line
	lines     int // number of lines with the most common cell count
}

func (f *fit) compare(g *fit) int {
	return cmp.Or(f.named-g.named, f.agree-g.agree, f.values-g.values, f.cells-g.cells)
}

// separatorOf detects the separator that fits the most lines. It uses the data buffered in r, and reads more only while
// the result is ambiguous.
func separatorOf(r *bufio.Reader, o *Options) rune {
	_, err := r.Peek(1)
	for scoredBytes := -1; ; _, err = r.Peek(r.Buffered() + 1) {
		text, _ := r.Peek(r.Buffered())
		if err == nil { // ignore the last line, which may be incomplete
			text = text[:bytes.LastIndexByte(text, '\n')+1]
		}
		if len(text) == scoredBytes && err == nil {
			continue
		}
		scoredBytes = len(text)

		best, runnerUp := bestFits(text, o)
		isSure := best.named > runnerUp.named || best.lines > 1 && best.agree > runnerUp.agree
		if isSure || err != nil || bytes.Count(text, []byte{'\n'}) >= maxTitleLines {
			return best.separator
		}
	}
}

// bestFits returns the scores of the two separators that fit text best.
func bestFits(text []byte, o *Options) (best, runnerUp fit) {
	for _, separator := range separators {
		score := fitOf(text, separator, o)
		if best.separator == 0 || score.compare(&best) > 0 {
			runnerUp = best
			best = score
		} else if score.compare(&runnerUp) > 0 {
			runnerUp = score
		}
	}
	return best, runnerUp
}

// fitOf scores a candidate separator.
func fitOf(text []byte, separator rune, o *Options) fit {
	score := fit{separator: separator}
	rows := csvRows{r: bufio.NewReader(bytes.NewReader(text)), separator: separator, plainQuotes: o.PlainQuotes}
	var filledRows [][]string
	linesByCells := map[int]int{} // number of lines for each cell count
	for {
		r := rows.next()
		if r.final() {
			break
		}
		if countFilled(r.cells) == 0 {
			continue
		}
		if o.names() && o.missing(r.cells) == "" {
			score.named = 1
		}
		filledRows = append(filledRows, r.cells)
		if width := len(r.cells); width > 1 {
			linesByCells[width]++
			if linesByCells[width] > score.lines || linesByCells[width] == score.lines && width > score.cells {
				score.lines, score.cells = linesByCells[width], width
			}
		}
	}

	for _, cells := range filledRows {
		if len(cells) != score.cells {
			score.agree = max(0, score.agree-1)
			continue
		}
		score.agree++
		for _, cell := range cells {
			if IsNumber(cell) {
				score.values++
			}
		}
	}
	return score
}

// hasSeparator reports whether s contains any detectable separator.
func hasSeparator(s string) bool {
	return strings.ContainsFunc(s, func(r rune) bool { return slices.Contains(separators, r) })
}

// nameOf returns a separator's name for use in messages.
func nameOf(separator rune) string {
	if separator == '\t' {
		return "tab"
	}
	return string(separator)
}

// ParseSeparator reads the name of a separator: a character, or tab.
func ParseSeparator(name string) (rune, error) {
	r, size := utf8.DecodeRuneInString(name)
	switch {
	case strings.EqualFold(name, "tab") || name == `\t`:
		return '\t', nil
	case size < len(name) || r == utf8.RuneError || strings.ContainsRune("\"\r\n", r):
		return 0, fmt.Errorf("%q is not a separator: use one character, or tab", name)
	}
	return r, nil
}

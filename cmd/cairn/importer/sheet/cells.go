package sheet

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// lostDigits matches what spreadsheets save instead of a long number or a date.
var lostDigits = regexp.MustCompile(`^(?:###+|\d(?:[.,]\d+)?E\+\d\d)$`)

// row converts the cells of r to the kinds of their columns. Row.Err describes the first cell that fails.
func (t *Table) row(r sourceRow) Row {
	row := Row{Line: r.line, Cells: make([]Cell, len(r.cells))}
	for i, cell := range r.cells {
		raw := cell
		if t.typed {
			raw = strings.Replace(cell, numericPoint, ".", 1)
		}
		oldRaw := ""
		if i < len(r.oldRaw) {
			oldRaw = strings.Replace(r.oldRaw[i], numericPoint, ".", 1)
		}
		row.Cells[i] = Cell{Raw: raw, OldRaw: oldRaw, Text: raw}
		if t.kinds[i] == text && !t.lost && !t.o.IsDump() && lostDigits.MatchString(raw) {
			t.lost = true
			t.o.Note(fmt.Sprintf("line %d: %s is %s, which a spreadsheet saves for a number or date that does not fit in its column. Widen the column, or format it as a number or text, and save the file again",
				r.line, t.Columns[i], raw))
		}

		var err error
		switch {
		case cell == "":
			row.Cells[i].EmptyText = oldRaw == "" && t.isEmptyText(&r, i)
		case t.kinds[i] == number:
			row.Cells[i].Number = true
			row.Cells[i].Text, err = t.numberText(&r, i)
		case t.kinds[i] == date:
			var d Date
			d, err = t.o.Values.Date(t.Columns[i], raw, r.line)
			row.Cells[i].Text = d.String()
			if !d.former.IsZero() && !d.former.Equal(d.Time) {
				d.Time = d.former
				row.Cells[i].Former = d.String()
			}
		default:
			shown := t.shown(&r, i, raw)
			if shown != raw {
				row.Cells[i].Text = shown
				row.Cells[i].Former = raw
			}
		}
		if err != nil && row.Err == nil {
			row.Err = fmt.Errorf("%s: %w", t.Columns[i], err)
		}
	}
	return row
}

// numberText returns a cell as a JSON number. It adds a note the first time that it guesses the decimal mark.
func (t *Table) numberText(r *sourceRow, column int) (string, error) {
	cell := r.cells[column]
	if t.typed && r.codes[column] != "" && areDigits(cell) { // the leading zeros come from the cell format, not from the value
		cell = cmp.Or(strings.TrimLeft(cell, "0"), "0")
	}
	value, err := t.o.Values.Number(t.Columns[column], cell, r.line)
	if err != nil {
		return value, err
	}

	candidates, _ := readNumber(cell)
	isGuessed := !t.o.Values.numbers.known && candidates.isAmbiguous()
	if isGuessed && !t.asked {
		t.asked = true
		t.o.Note(fmt.Sprintf("line %d: %s is read as %s, and no other cell shows whether it is %s: use --decimal to choose", r.line, cell, candidates[0], candidates[1]))
	}
	return value, nil
}

// isEmptyText reports whether an empty cell is an empty string rather than a missing value. Databases write an empty
// string as "" and NULL as nothing. Other tools quote every cell, so only a column that has both styles gets a note.
func (t *Table) isEmptyText(r *sourceRow, column int) bool {
	if t.kinds[column] != text {
		return false
	}
	quoted := column < len(r.quoted) && r.quoted[column]
	seen := &t.empties[column]
	if t.o.QuotedEmpty {
		return quoted
	}
	seen.bare = seen.bare || !quoted
	seen.quoted = seen.quoted || quoted
	if seen.bare && seen.quoted && !t.mixed {
		t.mixed = true
		t.o.Note(fmt.Sprintf(`line %d: %s has empty cells with and without quotation marks, and both are left out. If "" is an empty text, add --quoted-empty`, r.line, t.Columns[column]))
	}
	return false
}

// shown returns a cell's text as a spreadsheet would display it.
func (t *Table) shown(r *sourceRow, column int, raw string) string {
	if t.typed || t.o.IsDump() {
		return cmp.Or(r.codes[column], raw)
	}
	if text, ok := textOfFormula(raw); ok {
		return text
	}
	if t.o.KeepApostrophes {
		return raw
	}
	shown := unguard(raw)
	if shown != raw && !t.unguarded {
		t.unguarded = true
		t.o.Note(fmt.Sprintf("line %d: %s has an apostrophe that escapes a formula. Such apostrophes are removed unless you add --keep-apostrophes",
			r.line, t.Columns[column]))
	}
	return shown
}

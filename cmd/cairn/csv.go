package main

import (
	"encoding/csv"
	"fmt"
	"regexp"
	"strings"
)

// tabular are the commands that also write their table as CSV.
var tabular = []string{
	"cairn sql", "cairn streams", "cairn stream list", "cairn projection rows", "cairn projection list", "cairn group list", "cairn group parked", "cairn schema list",
	"cairn timer list", "cairn token list", "cairn context list", "cairn cluster context list",
}

// asCSV has a table write CSV. Its titles are in the first line, also if there are no rows.
func (t *table) asCSV() {
	t.csv = csv.NewWriter(t.w)
	t.err = t.csv.Write(t.titles)
}

// rowCSV is row for CSV.
func (t *table) rowCSV(values []any) {
	record := make([]string, len(values))
	for i, v := range values {
		if c, styled := v.(cell); styled {
			v = c.value
		}
		if s, isText := v.(string); isText {
			record[i] = neverFormula(s)
		} else {
			record[i] = fmt.Sprint(v)
		}
	}
	if err := t.csv.Write(record); t.err == nil {
		t.err = err
	}
}

// formula is how formulas begin in spreadsheets: in a cell, or in one that begins within the text, because some programs
// also cut lines at semicolons and tabs.
var formula = regexp.MustCompile(`(^|[;\t\r\n])([=+\-@\t\r＝＋－＠])`)

// neverFormula returns a text that a spreadsheet takes for text: others may have written it, and a formula can send the
// rest of the sheet away.
func neverFormula(s string) string {
	if !strings.ContainsAny(s, "=+-@\t\r＝＋－＠") {
		return s
	}
	return formula.ReplaceAllString(s, "$1'$2")
}

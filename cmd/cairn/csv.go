package main

import (
	"encoding/csv"
	"fmt"

	"cairn/cmd/cairn/importer/sheet"
)

// tabular lists the commands that support --output csv.
var tabular = []string{
	"cairn sql", "cairn streams", "cairn stream list", "cairn projection rows", "cairn projection list", "cairn group list", "cairn group parked", "cairn schema list",
	"cairn timer list", "cairn token list", "cairn context list", "cairn cluster context list",
}

// asCSV switches the table to CSV and writes the header line, which appears even if there are no rows.
func (t *table) asCSV() {
	t.csv = csv.NewWriter(t.w)
	titles := make([]string, len(t.titles))
	for i, title := range t.titles {
		titles[i] = sheet.Guard(title)
	}
	t.err = t.csv.Write(titles)
}

// rowCSV writes one CSV record, escaping strings that a spreadsheet would treat as formulas.
func (t *table) rowCSV(values []any) {
	record := make([]string, len(values))
	for i, v := range values {
		if c, styled := v.(cell); styled {
			v = c.value
		}
		if s, isText := v.(string); isText {
			record[i] = sheet.Guard(s)
		} else {
			record[i] = fmt.Sprint(v)
		}
	}
	if err := t.csv.Write(record); t.err == nil {
		t.err = err
	}
}

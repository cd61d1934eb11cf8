package cli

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

// AsCSV switches the table to CSV and writes the header line, which appears even if there are no rows.
func (t *Table) AsCSV() {
	t.csv = csv.NewWriter(t.Writer)
	titles := make([]string, len(t.titles))
	for i, title := range t.titles {
		titles[i] = sheet.Guard(title)
	}
	t.Err = t.csv.Write(titles)
}

// rowCSV writes one CSV record, escaping strings that a spreadsheet would treat as formulas.
func (t *Table) rowCSV(values []any) {
	record := make([]string, len(values))
	for i, v := range values {
		if c, styled := v.(Cell); styled {
			v = c.Value
		}
		if s, isText := v.(string); isText {
			record[i] = sheet.Guard(s)
		} else {
			record[i] = fmt.Sprint(v)
		}
	}
	if err := t.csv.Write(record); t.Err == nil {
		t.Err = err
	}
}

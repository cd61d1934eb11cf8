package sheet

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

// rows renders a table as each row's line number and cells, with numbers unquoted. Skipped rows are in brackets, and an error comes last.
func rows(file string, o Options) string {
	var b strings.Builder
	if o.Values == nil {
		o.Values = new(Values)
	}
	o.LeftOut = func(line int, why string) { fmt.Fprintf(&b, "(%d) ", line) }
	t, err := OpenCSV(bufio.NewReader(strings.NewReader(file)), 1, o)
	if err != nil {
		return err.Error()
	}
	for {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			return strings.TrimSpace(b.String())
		}
		if err == nil {
			err = row.Err
		}
		fmt.Fprintf(&b, "%d", row.Line)
		if err != nil {
			return b.String() + ": " + err.Error()
		}
		for _, cell := range row.Cells {
			if cell.Number {
				fmt.Fprintf(&b, " %s", cell.Text)
			} else {
				fmt.Fprintf(&b, " %q", cell.Text)
			}
		}
		b.WriteString(" ")
	}
}

// A title above a table and a total below it do not change its rows.
func TestTable(t *testing.T) {
	total, date := []string{"total"}, []string{"date"}
	for _, test := range []struct {
		name, file, want string
		o                Options
	}{
		{"plain", "No,Total\n7,2.50\n8,3\n", `2 "7" 2.50 3 "8" 3`, Options{Numbers: total}},
		{"title", "Orders 2024\n\nNo;Total\n7;2,50\n", `4 "7" 2.50`, Options{Numbers: total}},
		{"title in cells", "Orders;2024\n;\nNo;Total\n7;2,50\n", `4 "7" 2.50`, Options{Numbers: total}},
		{"title, no column is named", "Orders 2024\nNo;Total\n7;2,50\n", `3 "7" "2,50"`, Options{}},
		{"title, cells and an empty row", "Orders 2024;\n;\nNo;Total\n7;2,50\n", `4 "7" "2,50"`, Options{}},
		{"header of two lines", "\"Order\nNo\",Total\n7,1\n", `3 "7" 1`, Options{Wanted: []string{"order no"}, Numbers: total}},
		{"given header", "a,b\nc,d\n1,2\n", `3 "1" "2"`, Options{Header: 2}},
		{"repeated header", "No,Total\n7,1\nNo,Total\n8,2\n", `2 "7" 1 (3) 4 "8" 2`, Options{Numbers: total}},
		{"total", "No,Who,Total\n7,a,2.50\n8,b,3\nTotal,,5.50\n", `2 "7" "a" "2.50" 3 "8" "b" "3" (4)`, Options{}},
		{"total without a name", "No;Total\n7;2,50\n8;3\n;5,5\n", `2 "7" 2.50 3 "8" 3 (4)`, Options{Numbers: total}},
		{"total in German", "Nr;Wer;Betrag\n7;a;1.002,50\n8;b;3\n;Summe:;1.005,50 €\n", `2 "7" "a" "1.002,50" 3 "8" "b" "3" (4)`, Options{}},
		{"total in two columns", "Who,Amount\na,1\nb,2\nSum,3\n", `2 "a" "1" 3 "b" "2" (4)`, Options{}},
		{"the last row is no total", "Who,Amount\na,1\nb,2\nc,3\n", `2 "a" "1" 3 "b" "2" 4 "c" "3"`, Options{}},
		{"another total", "Who,Amount\na,1\nb,2\nTotal,4\n", `2 "a" "1" 3 "b" "2" 4: it looks like a total, but is not the sum of the rows above: if the table ends before this line, add --to-line 3, else --to-line with the last line of the table`, Options{}},
		{"subtotals", "Who,Amount\na,1\na,2\na Total,3\nb,4\nb Total,4\nGrand Total,7\n", `2 "a" "1" 3 "a" "2" (4) 5 "b" "4" (6) (7)`, Options{}},
		{"subtotals of two levels", "Land;Stadt;Umsatz\nDE;Ulm;1,5\nDE;Ulm Ergebnis;1,5\nDE;Bonn;2\nDE;Bonn Ergebnis;2\nDE Ergebnis;;3,5\nAT;Wien;4\nAT;Wien Ergebnis;4\nAT;Graz;1\nAT;Graz Ergebnis;1\nAT Ergebnis;;5\nGesamtergebnis;;8,5\n",
			`2 "DE" "Ulm" "1,5" (3) 4 "DE" "Bonn" "2" (5) (6) 7 "AT" "Wien" "4" (8) 9 "AT" "Graz" "1" (10) (11) (12)`, Options{}},
		{"a customer called Total", "City,Who,Amount\nUlm,a,1\nUlm,TotalEnergies,1\nUlm,Total,2\nBonn,Total,5\n", `2 "Ulm" "a" "1" 3 "Ulm" "TotalEnergies" "1" 4 "Ulm" "Total" "2" 5 "Bonn" "Total" "5"`, Options{}},
		{"an order of a customer called Total", "No,Who,Amount\n17,a,5\n18,Total,5\n", `2 "17" "a" "5" 3: it may be a row or a total: if the table ends before this line, add --to-line 2, else --to-line with the last line of the table`, Options{}},
		{"a total with the number of rows", "Rows,Who,Amount\n1,a,5\n1,b,6\n2,Total,11\n", `2 "1" "a" "5" 3 "1" "b" "6" (4)`, Options{}},
		{"up to a line", "Who,Amount\na,1\nTotal,2\nb,2\n", `2 "a" "1" 3 "Total" "2"`, Options{Last: 3}},
		{"source", "No,Who,Total\n7,a,2\nPrinted by x,,\n", `2 "7" "a" "2" 3: it has only one cell, unlike all rows above: if the table ends before this line, add --to-line 2, else --to-line with the last line of the table`, Options{Strict: true}},
		{"short source", "No,Who,Total\n7,a,2\nPrinted by x\n", `2 "7" "a" "2" 3: it has 1 cell, but the header in line 1 has 3`, Options{}},
		{"short total", "No,Who,Total\n7,a,2\n8,b,2\nTotal,4\n", `2 "7" "a" "2" 3 "8" "b" "2" (4)`, Options{}},
		{"missing column", "Orders\nNo,Total\n7,1\n", `there is no column "When": line 2 has No, Total`, Options{Wanted: []string{"When"}}},

		{"grouped digits, seen later", "No;Total\n7;1.234\n8;5\n9;2,5\n", `2 "7" 1234 3 "8" 5 4 "9" 2.5`, Options{Numbers: total}},
		{"three decimals, seen later", "Total\n1.234\n2.5\n", `2 1.234 3 2.5`, Options{Numbers: total}},
		{"doubtful number", "Total\n5\n1.234\n6\n", `2 5 3: Total: "1.234" can mean 1.234 or 1234, and no other cell shows which: add --decimal , or --decimal .`, Options{Numbers: total}},
		{"decided number", "Total\n1.234\n", `2 1234`, Options{Numbers: total, Values: &Values{Decimal: ','}}},
		{"point, as ever", "Total\n1.459\n", `2 1.459`, Options{Numbers: total, Values: &Values{Points: true}}},
		{"point, with semicolons", "No;Total\n7;1.000\n8;2.500\n", `2: Total: "1.000" can mean 1.000 or 1000, and no other cell shows which: add --decimal , or --decimal .`, Options{Numbers: total, Values: &Values{Points: true}}},
		{"comma, in doubt as ever", "No;Total\n7;1,459\n", `2: Total: "1,459" can mean 1459 or 1.459, and no other cell shows which: add --decimal , or --decimal .`, Options{Numbers: total, Values: &Values{Points: true}}},
		{"two ways", "No;Total\n7;2,50\n8;3.75\n", `2 "7" 2.50 3: Total: "3.75" has a different format than "2,50" in line 2: correct one of them`, Options{Numbers: total}},
		{"currencies", "Total\n€ 2.50\n3.75 €\n$1.10\n", `2 2.50 3 3.75 4: Total: "$1.10" is not in €, like line 2`, Options{Numbers: total}},
		{"day first, seen later", "Date\n01/02/2024\n13/02/2024\n", `2 "2024-02-01" 3 "2024-02-13"`, Options{Dates: date}},
		{"month first, seen later", "Date\n01/02/2024 1:30 PM\n2/13/2024 0:00\n", `2 "2024-01-02T13:30:00" 3 "2024-02-13T00:00:00"`, Options{Dates: date}},
		{"doubtful date", "Date\n01/02/2024\n", `2: Date: "01/02/2024" can mean 2024-02-01 or 2024-01-02, and no other cell shows which: add --date-order dmy or --date-order mdy`, Options{Dates: date}},
		{"decided date", "Date\n01/02/2024\n", `2 "2024-01-02"`, Options{Dates: date, Values: &Values{Order: "mdy"}}},
	} {
		if got := rows(test.file, test.o); got != test.want {
			t.Errorf("%s: got\n%s\nwant\n%s", test.name, got, test.want)
		}
	}
}

// Filling empty cells from the row above never carries a value past an invalid row.
func TestTable_FillDownBelowError(t *testing.T) {
	for file, want := range map[string]string{
		"No,Who,Total\n7,a,1\n8,b,x\n,c,1\n":               "7 - 8",                                         // x is not a number
		"No,Who,Total\n7,a,1\n8,b\n,c,1\n9,d,1\n,e,1\n":    "7 - correct line 3 first 9 9",                  // the missing cell could be in any column
		"No,Who,Total\n7,a,1\n8,b,1\nTotal,,5\n,c,1\n":     "7 8 - correct line 4 first",                    // the sum is wrong, but the line is probably not data
		"No,Who,Total\n7,a,1\n,,5\n,c,1\n,Total,9\n,d,1\n": "7 7 7 - 7",                                     // these lines do not start a new group
		"No,Who,Total\n7,a,1\n,b\n,c,1\n,d,1\n":            "7 - correct line 3 first correct line 3 first", // each affected row reports the error
	} {
		table, err := OpenCSV(bufio.NewReader(strings.NewReader(file)), 1, Options{FillDown: []string{"No"}, Numbers: []string{"Total"}, Values: new(Values)})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for row, err := table.Next(); err == nil; row, err = table.Next() {
			switch {
			case row.Err == nil:
				got = append(got, row.Cells[0].Text)
			case strings.Contains(row.Err.Error(), "No is empty here"):
				_, what, _ := strings.Cut(row.Err.Error(), "can't be read: ")
				got = append(got, what)
			default:
				got = append(got, "-")
			}
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("%q\ngot  %s\nwant %s", file, got, want)
		}
	}
}

// A spreadsheet saves ### or fewer digits if the column is too narrow.
func TestTable_NarrowColumn(t *testing.T) {
	for _, cell := range []string{"#####", "4.00638E+12", "4,00638E+12"} {
		var notes []string
		rows("No;Code\n7;"+cell+"\n8;"+cell+"\n", Options{Note: func(text string) { notes = append(notes, text) }})
		if len(notes) != 1 || !strings.HasPrefix(notes[0], "line 2: Code is "+cell+", which a spreadsheet saves") {
			t.Errorf("%s: got %q", cell, notes)
		}
	}
}

// A guessed separator, header or number format is always reported. An unambiguous one is reported only if Options.Tell is set.
func TestTable_Guesses(t *testing.T) {
	for _, test := range []struct {
		file, want string
		o          Options
	}{
		{"No;Total\n7;2,50\n", "", Options{}},
		{"No;Net, EUR\n7;2,50\n", `line 1: the columns are No | Net, EUR, with the separator ";"; --separator names another one`, Options{}},
		{"No;Net, EUR\n7;2,50\n", "", Options{Separator: ';'}},
		{"No,Total\n7,1.234\n8,1.235\n", "line 2: 1.234 is read as 1.234, and no other cell shows whether it is 1234: use --decimal to choose", Options{Numbers: []string{"Total"}, Values: &Values{Points: true}}},
		{"Name\nAnn, Oslo\n", "line 2 is treated as the header, and the lines above it as a title: --header selects another line", Options{}},
		{"No\tTotal\n7\t1.234\n8\t2,5\n", `line 1: the columns are No | Total, with the separator "tab"; --separator names another one; numbers are written as in line 3, where 2,5 is 2.5`,
			Options{Numbers: []string{"Total"}, Tell: true}},
	} {
		var notes []string
		test.o.Note = func(text string) { notes = append(notes, text) }
		rows(test.file, test.o)
		if got := strings.Join(notes, "; "); got != test.want {
			t.Errorf("%q: got\n%s\nwant\n%s", test.file, got, test.want)
		}
	}
}

// Rows from a pipe are returned without waiting for the end of the input.
func TestTable_Pipe(t *testing.T) {
	in, out := io.Pipe()
	go func() { _, _ = io.WriteString(out, "No;Total\n7;2,50\n") }()
	table, err := OpenCSV(bufio.NewReader(in), 1, Options{Numbers: []string{"Total"}, Values: new(Values)})
	if err != nil {
		t.Fatal(err)
	}
	if row, err := table.Next(); err != nil || row.Cells[1].Text != "2.50" {
		t.Errorf("got %+v, %v", row, err)
	}
	_ = out.Close()
}

func TestIsTotal(t *testing.T) {
	for _, cell := range []string{
		"Total", "TOTAL:", "Grand Total", "Sub-Total 2024", "Total (EUR)", "Total €", "Summe", "Gesamtergebnis", "Zwischensumme:", "Sous-total", "Total général",
		"Total general", "Totale complessivo", "Total Geral", "Eindtotaal", "Suma końcowa", "Totalsumma", "I ALT", "Hovedtotal", "Totalsum", "Kaikki yhteensä",
		"Celkový součet", "Общий итог", "Genel Toplam", "総計", "总计", "小计", "총합계",
	} {
		if !isTotal(cell) {
			t.Errorf("%s is no total", cell)
		}
	}
	for _, cell := range []string{"", "TotalEnergies", "Total Energies", "Summer", "Sumatra", "2024", "EUR"} {
		if isTotal(cell) {
			t.Errorf("%s is a total", cell)
		}
	}
}

func TestNumber(t *testing.T) {
	for cell, want := range map[string]readings{
		"0": {"0", "0"}, "1234": {"1234", "1234"}, "-5": {"-5", "-5"}, "−5": {"-5", "-5"}, "5-": {"-5", "-5"}, "(5)": {"-5", "-5"}, "+5": {"5", "5"},
		"2.50": {"2.50", ""}, "2,50": {"", "2.50"}, ".5": {"0.5", ""}, "1.234": {"1.234", "1234"}, "1,234": {"1234", "1.234"}, "0.123": {"0.123", ""},
		"1234.567": {"1234.567", ""}, "1.234.567": {"", "1234567"}, "1,234.5": {"1234.5", ""}, "1.234,5": {"", "1234.5"}, "1 234,5": {"", "1234.5"},
		"1\u202f234": {"1234", "1234"}, "1'234.5": {"1234.5", ""}, "12,34,567.00": {"1234567.00", ""}, "1e5": {"1e5", "1e5"}, "1,5E+03": {"", "1.5E+03"},
		"€ 2,50": {"", "2.50"}, "2,50 EUR": {"", "2.50"}, "-$1,234.50": {"-1234.50", ""}, "1\u00a0234,50 Kč": {"", "1234.50"}, "20,-": {"20", "20"}, "CHF 20.-": {"20", "20"}, "１２.５０": {"12.50", ""}, "–5": {"-5", "-5"}, "$-5": {"-5", "-5"},
		"$(0.01)": {"-0.01", ""}, "$ (1,200.50)": {"-1200.50", ""}, "(2,50) €": {"", "-2.50"}, "($5)": {"-5", "-5"}, "$(-5)": {}, "$(5) €": {}, "(30) 123": {}, "1(2)": {}, "(5": {},
		"007": {}, "": {}, "-": {}, "1,23,4": {}, "1.2.3": {}, "12:30": {}, "5 kg": {}, "5%": {}, "1 2": {}, "--5": {}, "1-2": {}, "a": {}, "–": {}, ",-": {}, "5 X$": {}, ",": {}, "5.": {}, "٣": {},
	} {
		if got, _ := readNumber(cell); got != want {
			t.Errorf("%q: got %q, want %q", cell, got, want)
		}
	}
}

func TestDate(t *testing.T) {
	for cell, want := range map[string]readings{
		"2024-02-01": {"2024-02-01", "2024-02-01"}, "2024/2/1": {"2024-02-01", "2024-02-01"}, "20240201": {"2024-02-01", "2024-02-01"},
		"1.2.2024": {"2024-02-01", "2024-02-01"}, "01.02.24": {"2024-02-01", "2024-02-01"}, "1. Feb. 2024": {"2024-02-01", "2024-02-01"},
		"3 Sept 2024": {"2024-09-03", "2024-09-03"}, "Tuesday, September 3rd, 2024": {"2024-09-03", "2024-09-03"}, "Sat 31 Aug 2024 10:00": {"2024-08-31T10:00:00", "2024-08-31T10:00:00"},
		"3 Se 2024": {}, "Tuesday": {}, "1-Feb-24": {"2024-02-01", "2024-02-01"}, "Feb 1, 2024": {"2024-02-01", "2024-02-01"}, "1/2/2024": {"2024-02-01", "2024-01-02"},
		"13/2/2024": {"2024-02-13", ""}, "2/13/2024": {"", "2024-02-13"}, "1/2/98": {"1998-02-01", "1998-01-02"},
		"2024-02-01 13:45:10.5": {"2024-02-01T13:45:10.5", "2024-02-01T13:45:10.5"}, "2024-02-01T13:45:10Z": {"2024-02-01T13:45:10Z", "2024-02-01T13:45:10Z"},
		"2024-02-01 13:45:10.123+00": {"2024-02-01T13:45:10.123Z", "2024-02-01T13:45:10.123Z"}, "2024-02-01 13:45+05:30": {"2024-02-01T13:45:00+05:30", "2024-02-01T13:45:00+05:30"},
		"1.2.2024 12:05 AM": {"2024-02-01T00:05:00", "2024-02-01T00:05:00"}, "1706795110": {"2024-02-01T13:45:10Z", "2024-02-01T13:45:10Z"},
		"1706795110123": {"2024-02-01T13:45:10.123Z", "2024-02-01T13:45:10.123Z"},
		"30.2.2024":     {}, "24-02-01": {}, "1/2/45": {}, "2024-13-01": {}, "2024-02-01 25:00": {}, "45323": {}, "": {}, "soon": {}, "1/2": {}, "1.2.2024 13:00 PM": {},
	} {
		if got := readDate(cell, ""); got != want {
			t.Errorf("%q: got %q, want %q", cell, got, want)
		}
	}
}

// If the first line looks like data, it is not silently consumed as a header.
func TestTable_NoHeader(t *testing.T) {
	const refused, warned = "1: it looks like a row", "warning: line 1 is treated as the header"
	for _, test := range []struct {
		file   string
		header int
		want   string
	}{
		{"A1;Chair;12,50\nA2;Desk;80\n", 0, warned},
		{"Tea,-$3.10\nPay,$900.00\n", 0, warned},
		{"2024-03-01,Ann\n2024-03-02,Bo\n", 0, warned},
		{"2024-03-01,Tea,-$3.10\n2024-03-02,Pay,$900.00\n", 0, refused},
		{"01.03.2024;Tee;;3,10\n02.03.2024;Lohn;Mai;900\n", 0, refused},
		{"2024-03-01,Tea,3.10\n2024-03-02,Pay,9\n", 1, `2 "2024-03-02" "Pay" "9"`},
		{"2024-03-01,Shop,9.99,Sum\n2024-03-02,Oslo,4,4\n", 0, warned},
		{"2024-03-01,9.99,19.99\n2024-03-02,4,5\n", 0, warned},
		{"Shop,9.99,19.99\nOslo,4,5\n", 0, warned},
		{"Task,2024-01-01,2024-02-01\nRoof,2024-05-01,2024-06-01\n", 0, warned},
		{"Task,1 Jan 2024,1 Feb 2024\nRoof,1 Feb 2024,1 Jan 2024\n", 0, warned},
		{"Shop,9.99 EUR,19.99 EUR\nOslo,19.99 EUR,9.99 EUR\n", 0, warned},
		{"a,b,c\na,a,a\n", 0, `2 "a" "a" "a"`},
		{"17,Ann\n18,Bo\n", 0, warned},
		{"Name,0.25\nAnn,13.40\n", 0, warned},
		{"Name,12.50\nAnn,1\n", 1, `2 "Ann" "1"`},
		{"Land,2024-03-01\nPeru,5\n", 0, `2 "Peru" "5"`},
	} {
		notes := ""
		got := rows(test.file, Options{Header: test.header, Note: func(text string) { notes += text }})
		if test.want == warned && !strings.HasPrefix(got, `2 "`) {
			t.Errorf("%q: got %s, want its row", test.file, got)
		}
		if got = notes + got; !strings.Contains(got, test.want) || strings.Contains(got, warned) != (test.want == warned) {
			t.Errorf("%q: got %s, want %s", test.file, got, test.want)
		}
	}
}

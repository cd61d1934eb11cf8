package sheet

import (
	"bufio"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"pgregory.net/rapid"
)

func TestCodeFormat(t *testing.T) {
	const phone = `[<=9999999]###\-####;\(###\)\ ###\-####`
	for _, test := range [][3]string{
		{"00000", "1067", "01067"}, {"00000;@", "0", "00000"}, {"[$-407]00000", "123456", "123456"}, {`00000\-0000`, "21341234", "02134-1234"},
		{"000-00-0000", "12345678", "012-34-5678"}, {phone, "5551234", "555-1234"}, {phone, "2125551234", "(212) 555-1234"},
		{`0#" "##" "##" "##" "##`, "612345678", "06 12 34 56 78"}, {`"0"#`, "30123", "030123"}, {`\0General`, "7", ""}, {`"INV-"0000`, "42", "INV-0042"},
		{`000\.000\.000\-00`, "1234567890", "012.345.678-90"}, {"00.00", "1.1", "01.10"}, {`"+49 "0`, "30123", "+49 30123"}, {"0000_)", "7", "0007"},
		// Nothing is rounded, and amounts stay numbers.
		{"00000", "1.5", ""}, {"00000", "-5", ""}, {"0.00", "2.5", ""}, {"#,##0", "1234", ""}, {`#\ ##0`, "1234", ""}, {"00%", "1", ""}, {"00E+00", "5", ""},
		{`"EUR "0`, "5", ""}, {`"$"0`, "5", ""}, {`0" kg"`, "5", ""}, {"# ?/?", "5", ""}, {"General", "5", ""}, {"@", "5", ""}, {"", "5", ""}, {`0"`, "5", ""},
	} {
		n, _ := strconv.ParseFloat(test[1], 64)
		if got := parseCodeFormat(test[0]).show(n, test[1]); got != test[2] {
			t.Errorf("%s of %s: got %q, want %q", test[0], test[1], got, test[2])
		}
	}
}

// No part of an escaped string starts a spreadsheet formula, and the escaping is reversible.
func TestGuard(t *testing.T) {
	formula := regexp.MustCompile("(?:^|[;\t\r\n])[-=+@\t\r＝]")
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringOf(rapid.SampledFrom([]rune("''=+-@＝;\t\r\n a"))).Draw(t, "text")
		if guarded := Guard(text); formula.MatchString(guarded) || unguard(guarded) != text {
			t.Fatalf("guarded %q, and back %q", guarded, unguard(guarded))
		}
	})
}

// With --date-order, every date layout in that order parses correctly.
func TestDate_Order(t *testing.T) {
	layouts := map[string][]string{"dmy": {"02/01/2006", "2/1/06", "02/01/06"}, "mdy": {"01/02/2006", "1/2/06", "01/02/06"}, "ymd": {"2006/01/02", "06/1/2", "06/01/02"}}
	for order, all := range layouts {
		for days := 0; days < 10_000; days += 97 {
			day := time.Date(2000, 1, 1+days, 0, 0, 0, 0, time.UTC)
			for i, layout := range all {
				for _, mark := range []string{"/", ".", "-", " ", ". ", ""} {
					cell := strings.ReplaceAll(day.Format(layout), "/", mark)
					if mark == "" && i == 1 {
						continue
					}
					v := Values{Order: order}
					v.Begin()
					if got, err := v.Date("", cell, 1); err != nil || !got.Time.Equal(day) {
						t.Fatalf("%s as %s: got %s, %v", cell, order, got, err)
					}
				}
			}
		}
	}
}

func TestTable_Spellings(t *testing.T) {
	berlin, _ := time.LoadLocation("Europe/Berlin")
	saoPaulo, _ := time.LoadLocation("America/Sao_Paulo")
	dates := func(v Values) Options { return Options{Dates: []string{"At"}, Values: &v} }
	for _, test := range []struct {
		file, want, note string
		o                Options
	}{
		{"At\n24/03/05\n", `2 "2005-03-24"`, "If it is 2024-03-05, add --date-order ymd", dates(Values{})},
		{"At\n24-03-05\n", `2: At: "24-03-05" is a date only if you name its order`, "", dates(Values{})},
		{"At\n12.25.2024\n", `2: At: "12.25.2024" is a date only if you name its order`, "", dates(Values{})},
		{"At\n13.04.2024\n", `2: At: "13.04.2024" is not a date according to --date-order mdy`, "", dates(Values{Order: "mdy"})},
		{"At\n1.2.55\n", `2: At: "1.2.55" is not a date such as 2024-12-31: the years 30 to 68 need four digits`, "", dates(Values{})},
		{"At\n2024-03-31 02:30\n", `2 "2024-03-31T03:30:00+02:00"`, "skip 2024-03-31T02:30:00", dates(Values{Zone: berlin})},
		{"At\n2024-10-27 02:30\n", `2 "2024-10-27T02:30:00+02:00"`, "show 2024-10-27T02:30:00 twice", dates(Values{Zone: berlin})},
		{"At\n2018-11-04\n", `2 "2018-11-04"`, "", dates(Values{Zone: saoPaulo})},
		{"\"No\",Who\n7,a\n\ufeff\"No\",who\n\ufeff8,b\n```\n", `2 "7" "a" (3) 4 "8" "b" (5)`, "", Options{}},
		{"No,Who\n7,a\n\ufeffWho,No\nb,8\n", `2 "7" "a" 3: it is a header whose columns or their order differ from line 1`, "", Options{}},
		{"No,Who\n7,a\nNo,Who,Why\n", `2 "7" "a" 3: it is a header`, "", Options{}},
		{"0,1\n1,0\n", `2 "1" "0"`, "", Options{}},
		{"A,B\nB,A\n", `2 "B" "A"`, "", Options{Last: 2}},
		{"A,B,C\n'+49,'-5,'-\n", `2 "+49" -5 ""`, "--keep-apostrophes", Options{Numbers: []string{"B"}, Empty: []string{"-"}}},
		{"A,B\n'+49,'t Hooft\n", `2 "'+49" "'t Hooft"`, "", Options{KeepApostrophes: true}},
		{"A,B\n=\"0049\",\"=\"\"5\"\"\"\n", `2 "0049" 5`, "", Options{Numbers: []string{"B"}}},
	} {
		var notes string
		if test.o.Note = func(text string) { notes += text }; test.o.Values != nil {
			test.o.Values.Note = test.o.Note
		}
		got := rows(test.file, test.o)
		if !strings.HasPrefix(got, test.want) || !strings.Contains(notes, test.note) || test.note == "" && notes != "" {
			t.Errorf("%q: got\n%s\nwant\n%s\nnotes: %s", test.file, got, test.want, notes)
		}
	}
}

// Evenly spaced times are resolved correctly across the end of daylight saving time, in ascending and descending order.
func TestTable_RepeatedHour(t *testing.T) {
	for name, change := range map[string]string{"Europe/Berlin": "2024-10-27T01:00:00Z", "America/New_York": "2024-11-03T06:00:00Z", "Australia/Sydney": "2024-04-06T16:00:00Z"} {
		zone, _ := time.LoadLocation(name)
		middle, _ := time.Parse(time.RFC3339, change)
		for _, step := range []time.Duration{time.Hour, 15 * time.Minute, 7 * time.Minute, -time.Hour, -25 * time.Minute} {
			file, want := "At,N\n", []string(nil)
			for i := -20; i < 20; i++ {
				at := middle.Add(time.Duration(i) * step).In(zone)
				file, want = file+fmt.Sprintf("%s,1\n", at.Format(time.DateTime)), append(want, at.Format(time.RFC3339))
			}
			table, err := OpenCSV(bufio.NewReader(strings.NewReader(file)), 1, Options{Dates: []string{"At"}, Values: &Values{Zone: zone}})
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for row, err := table.Next(); err == nil; row, err = table.Next() {
				got = append(got, row.Cells[0].Text)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s, every %s: got\n%s\nwant\n%s", name, step, got, want)
			}
		}
	}
}

package main

import (
	"bytes"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestPicture_MatchesReadme(t *testing.T) {
	var drawn bytes.Buffer
	if err := run(strings.NewReader(read(t, "README.md")), &drawn); err != nil {
		t.Fatal(err)
	}
	if drawn.String() != read(t, "docs/speed.svg") {
		t.Error("docs/speed.svg is not drawn from README.md; run 'make generate'")
	}
}

// The README's rates are those of the benchmarks, rounded to two digits.
func TestPicture_MatchesBenchmarkResults(t *testing.T) {
	const replayedEvents = 500_000
	results := read(t, "bench/README.md")
	number := func(table, row string, column int) float64 {
		t.Helper()
		for _, cells := range findTable(results, table) {
			if strings.HasPrefix(cells[0], row) {
				first, _, _ := strings.Cut(cells[column], " ")
				if n, err := strconv.ParseFloat(strings.ReplaceAll(first, ",", ""), 64); err == nil {
					return n
				}
			}
		}
		t.Fatalf("the table %q of bench/README.md has no figure for %q", table, row)
		return 0
	}
	application := func(row string) []float64 {
		return []float64{number("Application job", row+", 64", 2), number("Application job", row+", 64", 1)}
	}
	replay := func(column int) float64 { return replayedEvents / number("Replay job", "one projection", column) }
	measured := [][]float64{
		application("command"), application("one row"), application("page of 20 rows"), application("job (Postgres with River)"),
		application("workflow (Postgres with DBOS)"), {replay(3), replay(1), replay(2)},
	}

	jobs, err := readJobs(read(t, "README.md"))
	if err != nil || len(jobs) != len(measured) {
		t.Fatalf("README.md has %d jobs, want %d (%v)", len(jobs), len(measured), err)
	}
	isRounded := func(b bar, exact float64) bool {
		rounded, _ := strconv.ParseFloat(strconv.FormatFloat(exact, 'e', 1, 64), 64)
		return float64(b.rate) == rounded
	}
	for i, j := range jobs {
		if !slices.EqualFunc(j.bars, measured[i], isRounded) {
			t.Errorf("%s: README.md has %v, but the benchmarks have %.0f", j.title, j.bars, measured[i])
		}
	}
}

func TestPicture_NamesWhatIsWrong(t *testing.T) {
	const heading = "| Per second | Cairn | Postgres |\n|---|---:|---:|\n"
	for input, want := range map[string]string{
		"no table":                            "Per second",
		heading + "| reads | 5 |\n":           `"reads" has 2 cells`,
		heading + "| reads | 5 | 7; many |\n": `"many" instead of a rate`,
		heading + "| reads | 0 | 7 |\n":       `"0" instead of a rate`,
	} {
		if err := run(strings.NewReader(input), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", input, err, want)
		}
	}
}

package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// panel is one half of the chart. The bars of a job share a scale.
type panel struct {
	title string
	jobs  []job
}

type job struct {
	title string
	bars  []bar
}

type bar struct {
	store string
	rate  int
}

// table holds the cells of a Markdown table, including the header row.
type table [][]string

// findTable returns the first table whose top-left cell starts with first.
func findTable(text, first string) (t table) {
	_, rest, found := strings.Cut("\n"+text, "\n| "+first)
	if !found {
		return nil
	}
	for line := range strings.Lines(" " + first + rest) {
		if t != nil && !strings.HasPrefix(line, "|") {
			break
		}
		cells := strings.Split(strings.Trim(line, "|\r\n"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		t = append(t, cells)
	}
	return t
}

// rate returns the leading number of the cell whose headings match the patterns row and column.
func (t table) rate(row, column string) (int, error) {
	r := slices.IndexFunc(t, func(cells []string) bool { return regexp.MustCompile(row).MatchString(cells[0]) })
	if r < 0 {
		return 0, fmt.Errorf("no table of bench/peers has a row like %q", row)
	}
	c := slices.IndexFunc(t[0], regexp.MustCompile(column).MatchString)
	if c < 0 || c >= len(t[r]) {
		return 0, fmt.Errorf("the row %q has no column like %q", t[r][0], column)
	}
	number, _, _ := strings.Cut(t[r][c], " ")
	rate, err := strconv.Atoi(strings.ReplaceAll(number, ",", ""))
	if err != nil || rate <= 0 {
		return 0, fmt.Errorf("the row %q has %q instead of a rate", t[r][0], t[r][c])
	}
	return rate, nil
}

// readPanels takes the figures of the picture from the output of bench/peers.
func readPanels(text string) ([]panel, error) {
	var failed error
	read := func(store string, t table, row, column string) bar {
		rate, err := t.rate(row, column)
		failed = errors.Join(failed, err)
		return bar{store, rate}
	}
	aged := findTable(text, "Go, vs. pgx")
	postgres := panel{title: "Compared with a Postgres table"}
	for _, j := range [][2]string{
		{"appends per second, 64 callers", "^append without a condition, 64 callers$"},
		{"decisions per second (load and append), 64 callers", "^decide, 64 callers$"},
		{"decisions per second (load and append), 1 caller", "^decide, 1 caller$"},
		{"loads of an old stream per second, 64 callers", "^load a stream, 64 callers$"},
	} {
		postgres.jobs = append(postgres.jobs, job{j[0], []bar{read("Cairn, Go", aged, j[1], "^Cairn,"), read("Postgres", aged, j[1], "^Postgres")}})
	}
	fresh := findTable(text, "events/s (median")
	jetStream := panel{title: "Compared with NATS JetStream with fsync"}
	for _, writers := range []string{"1 writer", "64 writers", "256 writers"} {
		column := "^" + writers + "$"
		jetStream.jobs = append(jetStream.jobs, job{"appends per second, " + writers, []bar{
			read("Cairn, Go", fresh, "^Cairn [^,]*, its Go client$", column),
			read("Cairn, HTTP", fresh, "^Cairn [^,]*, plain HTTP", column),
			read("JetStream", fresh, "^NATS JetStream.*fsync always$", column),
		}})
	}
	return []panel{postgres, jetStream}, failed
}

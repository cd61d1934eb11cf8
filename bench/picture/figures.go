package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cairn/bench/measure"
)

// panel is one quarter of the chart. The bars of a job share a scale.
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
	value float64
	label string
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

// cell returns the cell whose headings match the patterns row and column.
func (t table) cell(row, column string) (string, error) {
	r := slices.IndexFunc(t, func(cells []string) bool { return regexp.MustCompile(row).MatchString(cells[0]) })
	if r < 0 {
		return "", fmt.Errorf("no table of bench/peers has a row like %q", row)
	}
	c := slices.IndexFunc(t[0], regexp.MustCompile(column).MatchString)
	if c < 0 || c >= len(t[r]) {
		return "", fmt.Errorf("the row %q has no column like %q", t[r][0], column)
	}
	return t[r][c], nil
}

// rate returns the leading number of a cell.
func (t table) rate(row, column string) (int, error) {
	cell, err := t.cell(row, column)
	if err != nil {
		return 0, err
	}
	number, _, _ := strings.Cut(cell, " ")
	rate, err := strconv.Atoi(strings.ReplaceAll(number, ",", ""))
	if err != nil || rate <= 0 {
		return 0, fmt.Errorf("the row like %q has %q instead of a rate", row, cell)
	}
	return rate, nil
}

// median returns the first latency of a cell such as "(3.85 ms, 20.3 ms)", in milliseconds.
func (t table) median(row, column string) (float64, error) {
	cell, err := t.cell(row, column)
	if err != nil {
		return 0, err
	}
	var median float64
	_, err = fmt.Sscanf(cell, "(%f ms,", &median)
	if err != nil || median <= 0 {
		return 0, fmt.Errorf("the row like %q has %q instead of a latency", row, cell)
	}
	return median, nil
}

// readPanels takes the figures of the picture from the output of bench/peers.
func readPanels(text string) ([]panel, error) {
	near, nearErr := readZones(text, "2 ms")
	far, farErr := readZones(text, "20 ms")
	rates, ratesErr := readRates(text)
	return append([]panel{near, far}, rates...), errors.Join(nearErr, farErr, ratesErr)
}

// readZones returns the latencies with servers that are a round trip apart.
func readZones(text, roundTrip string) (panel, error) {
	zones := findTable(text, "Round trip of "+roundTrip)
	latencies := panel{title: "Zones " + roundTrip + " apart (shorter is better)"}
	for _, row := range []string{"append", "decide", "linearizable load in a follower's zone"} {
		measured := job{title: row + ", median"}
		for _, store := range []string{"Cairn, Go", "Postgres", "etcd"} {
			median, err := zones.median("^"+row+"$", "^"+strings.TrimSuffix(store, ", Go"))
			if err != nil {
				return panel{}, err
			}
			measured.bars = append(measured.bars, bar{store, median, fmt.Sprintf("%.1f ms", median)})
		}
		latencies.jobs = append(latencies.jobs, measured)
	}
	return latencies, nil
}

// readRates returns the throughput without distance between the servers.
func readRates(text string) ([]panel, error) {
	var failed error
	read := func(store string, t table, row, column string) bar {
		rate, err := t.rate(row, column)
		failed = errors.Join(failed, err)
		return bar{store, float64(rate), measure.Count(rate)}
	}
	aged := findTable(text, "Go, vs. pgx")
	postgres := panel{title: "Loopback: Postgres (longer is better)"}
	for _, j := range [][2]string{
		{"appends per second, 64 callers", "^append without a condition, 64 callers$"},
		{"decisions per second (load and append), 64 callers", "^decide, 64 callers$"},
		{"decisions per second (load and append), 1 caller", "^decide, 1 caller$"},
		{"loads of an old stream per second, 64 callers", "^load a stream, 64 callers$"},
	} {
		postgres.jobs = append(postgres.jobs, job{j[0], []bar{read("Cairn, Go", aged, j[1], "^Cairn,"), read("Postgres", aged, j[1], "^Postgres")}})
	}
	fresh := findTable(text, "events/s (median")
	jetStream := panel{title: "Loopback: JetStream (longer is better)"}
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

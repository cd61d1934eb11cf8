package main

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// job is one row of the table. Its bars share a scale.
type job struct {
	title string
	bars  []bar
}

type bar struct {
	store string
	rate  int
}

const (
	tableHeading = "Per second"
	cairn        = "Cairn"
)

// findTable returns the cells of the first Markdown table whose top-left cell starts with first, including the two header rows.
func findTable(text, first string) (table [][]string) {
	_, rest, found := strings.Cut("\n"+text, "\n| "+first)
	if !found {
		return nil
	}
	for line := range strings.Lines("| " + first + rest) {
		if !strings.HasPrefix(line, "|") {
			break
		}
		cells := strings.Split(strings.Trim(line, "|\r\n"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		table = append(table, cells)
	}
	return table
}

// figure matches a rate such as "1,300" or "160 with River". A cell separates several by semicolons.
var figure = regexp.MustCompile(`^([1-9][0-9,]*)( with .+)?$`)

// readJobs returns the rows of the README's table, whose columns are named after the stores.
func readJobs(text string) (jobs []job, err error) {
	table := findTable(text, tableHeading)
	if len(table) < 3 {
		return nil, errors.New("the input has no table with the heading " + tableHeading)
	}
	for _, row := range table[2:] {
		if len(row) != len(table[0]) {
			return nil, fmt.Errorf("the row %q has %d cells instead of %d", row[0], len(row), len(table[0]))
		}
		j := job{title: row[0]}
		for column := 1; column < len(row); column++ {
			for text := range strings.SplitSeq(row[column], "; ") {
				found := figure.FindStringSubmatch(text)
				if found == nil {
					return nil, fmt.Errorf("the row %q has %q instead of a rate", row[0], text)
				}
				rate, err := strconv.Atoi(strings.ReplaceAll(found[1], ",", ""))
				if err != nil {
					return nil, fmt.Errorf("the row %q: %w", row[0], err)
				}
				j.bars = append(j.bars, bar{table[0][column] + found[2], rate})
			}
		}
		jobs = append(jobs, j)
	}
	return jobs, nil
}

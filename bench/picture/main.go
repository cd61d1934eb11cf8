// Picture draws the table of rates in the README as a bar chart, and writes that as an SVG.
//
//	go run ./bench/picture <README.md >docs/speed.svg
package main

import (
	"fmt"
	"io"
	"os"
)

func main() {
	if err := run(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "picture:", err)
		os.Exit(1)
	}
}

func run(in io.Reader, out io.Writer) error {
	text, err := io.ReadAll(in)
	if err != nil {
		return err
	}
	jobs, err := readJobs(string(text))
	if err != nil {
		return err
	}
	_, err = io.WriteString(out, draw(jobs))
	return err
}

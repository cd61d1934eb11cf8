// Picture charts Cairn against Postgres, etcd and JetStream. It reads the tables that bench/peers prints, and writes an SVG.
//
//	go run ./bench/picture <bench/README.md >docs/speed.svg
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
	panels, err := readPanels(string(text))
	if err != nil {
		return err
	}
	_, err = io.WriteString(out, draw(panels))
	return err
}

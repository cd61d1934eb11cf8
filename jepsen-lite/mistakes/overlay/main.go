// Command overlay writes the patched files that inject all deliberate bugs into a build, and prints the argument for -overlay:
//
//	go build -overlay "$(go run ./jepsen-lite/mistakes/overlay bin/mistakes)" -o bin/wrong-node ./cmd/node
package main

import (
	"fmt"
	"os"

	"cairn/jepsen-lite/mistakes"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: overlay DIRECTORY")
		os.Exit(2)
	}
	overlay, err := mistakes.Overlay(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(overlay)
}

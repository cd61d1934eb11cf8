//go:build !unix

package main

// actAsOwner and ownerOf do nothing on systems without Unix file ownership.
func actAsOwner(string) error           { return nil }
func ownerOf(string) func(string) error { return nil }

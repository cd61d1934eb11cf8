package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// language is a caller: a program with Cairn's client and a driver for Postgres. See bench/caller.
type language struct {
	name, title string
	works       []string // that it can do
	// command returns the caller with the client of a store's version.
	command func(ctx context.Context, s *settings, store *agedStore) *exec.Cmd
}

var allLanguages = []language{
	{"go", "Go, beside pgx", []string{"load", "scan", "decide", "append", "follow"}, goCaller},
}

func goCaller(ctx context.Context, _ *settings, store *agedStore) *exec.Cmd {
	return exec.CommandContext(ctx, filepath.Join(store.bin, "bench-caller"))
}

func languageNames() (names []string) {
	for _, l := range allLanguages {
		names = append(names, l.name)
	}
	return names
}

// chooseLanguages takes the languages that a list names.
func (s *settings) chooseLanguages(list string) error {
	names := strings.Split(list, ",")
	for _, name := range names {
		if !slices.Contains(languageNames(), name) {
			return fmt.Errorf("-languages: %q is none of %s", name, strings.Join(languageNames(), ", "))
		}
	}
	s.languages = slices.DeleteFunc(slices.Clone(allLanguages), func(l language) bool { return !slices.Contains(names, l.name) })
	return nil
}

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"cairn/bench/turn"
)

// language is a caller: a program with Cairn's client and a driver for Postgres. See bench/caller.
type language struct {
	name, title string
	can         func(*job) bool
	// command returns the caller with the client of a store's version.
	command func(ctx context.Context, s *settings, store *agedStore) *exec.Cmd
}

var allLanguages = []language{
	{"go", "Go, vs. pgx", func(*job) bool { return true }, goCaller},
	{"python", "Python with threads, vs. psycopg", measuresClient, pythonCaller("threads.py")},
	{"asyncio", "Python with asyncio, vs. asyncpg", measuresClient, pythonCaller("tasks.py")},
	{"typescript", "TypeScript on Node.js, vs. pg", measuresClient, typeScriptCaller},
}

// measuresClient selects loads, decisions and pages. It leaves out the jobs through another node, which measure the nodes and not the client.
func measuresClient(j *job) bool {
	plain := !j.elsewhere && !j.zipf && !j.cold
	isImplemented := j.work == "load" || j.work == "decide" || j.work == turn.Page
	return isImplemented && plain && !j.random
}

func pythonCaller(file string) func(context.Context, *settings, *agedStore) *exec.Cmd {
	return func(ctx context.Context, s *settings, store *agedStore) *exec.Cmd {
		// With -B it writes nothing beside the source.
		cmd := exec.CommandContext(ctx, filepath.Join(s.bin, "bench-python/bin/python"), "-B", filepath.Join(s.source, "bench/caller/python", file))
		cmd.Env = append(os.Environ(), "PYTHONPATH="+filepath.Join(store.clients, "python"))
		return cmd
	}
}

func typeScriptCaller(ctx context.Context, s *settings, store *agedStore) *exec.Cmd {
	caller, client := filepath.Join(s.source, "bench/caller/typescript/dist/main.js"), filepath.Join(store.clients, "typescript/dist/index.js")
	return exec.CommandContext(ctx, "node", caller, client)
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

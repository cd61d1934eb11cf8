package cli

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"io"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"cairn/client"
	"cairn/cmd/cairn/words"
)

// PrintJSON prints v as one line of JSON.
func (a *App) PrintJSON(v any) error { return writeJSON(a.Stdout, v) }

// Print prints the result of a command: as JSON, or as the given text.
func (a *App) Print(result any, format string, args ...any) error {
	if !a.Text() {
		return a.PrintJSON(result)
	}
	_, err := fmt.Fprintf(a.Stdout, format, args...)
	return err
}

// PrintDone prints the result of a completed change. It only warns if the write fails, because a failing exit code
// could make a script repeat the change.
func (a *App) PrintDone(result any, format string, args ...any) error {
	signal.Ignore(syscall.SIGPIPE) // SIGPIPE would terminate the process with a failure status
	if err := a.Print(result, format, args...); err != nil {
		fmt.Fprintf(a.Stderr, "cairn: the command succeeded, but the output could not be written (%v): %s\n", err, words.OneLine(fmt.Sprintf(format, args...)))
	}
	return nil
}

// writeJSON writes v as one line of JSON. Raw values from the server keep their original string escapes.
func writeJSON(w io.Writer, v any) error {
	b, err := json.Marshal(v, json.Deterministic(true), jsontext.PreserveRawStrings(true))
	if err != nil {
		return err
	}
	_, err = w.Write(append(b, '\n'))
	return err
}

// PrintText prints a confirmation in text mode only. Scripts rely on the exit code instead.
func (a *App) PrintText(format string, args ...any) error {
	if !a.Text() {
		return nil
	}
	_, err := fmt.Fprintln(a.Stdout, words.Printable(fmt.Sprintf(format, args...)))
	return err
}

// OrDash formats n, or returns a dash if n is zero.
func OrDash(n uint64) Amount {
	if n == 0 {
		return "-"
	}
	return Amount(strconv.FormatUint(n, 10))
}

// AppendQuoted appends s as a JSON string.
func AppendQuoted(dst []byte, s string) []byte {
	dst, _ = jsontext.AppendQuote(dst, s) // the only possible error reports that invalid UTF-8 was replaced
	return dst
}

// PrintWarnings prints the warnings of a projection, group or token.
func (a *App) PrintWarnings(name string, warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintf(a.Stderr, "cairn: warning: %s: %s\n", words.Printable(name), words.Printable(warning))
	}
}

// PrintEach prints a title and one line per finding. It prints nothing if there are no findings.
func PrintEach[T any](w io.Writer, title string, findings []T, line func(T) string) {
	if len(findings) > 0 {
		fmt.Fprintln(w, title)
	}
	for _, f := range findings {
		fmt.Fprintf(w, "  %s\n", words.Printable(line(f)))
	}
}

// StoppedRowText describes a projection row that an event would stop.
func StoppedRowText(r client.StoppedRow) string {
	then := ""
	if r.Guarding {
		then = "; no further event is accepted for it"
	}
	return fmt.Sprintf("%s of %s, at position %s: %s%s", r.Key, r.Projection, words.Thousands(r.Position), r.Reason, then)
}

// PrintList prints a title and a comma-separated list on one line, followed by lines of advice. It prints nothing if
// names is empty.
func PrintList(w io.Writer, title string, names []string, advice ...string) {
	if len(names) == 0 {
		return
	}
	fmt.Fprintf(w, "%s: %s\n", title, words.Printable(strings.Join(names, ", ")))
	for _, line := range advice {
		fmt.Fprintln(w, line)
	}
}

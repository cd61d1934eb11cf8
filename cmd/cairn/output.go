package main

import (
	"fmt"
	"io"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"cairn/cmd/cairn/words"
)

// printJSON prints v as one line of JSON.
func (a *app) printJSON(v any) error { return writeJSON(a.stdout, v) }

// print prints the result of a command: as JSON, or as the given text.
func (a *app) print(result any, format string, args ...any) error {
	if !a.text() {
		return a.printJSON(result)
	}
	_, err := fmt.Fprintf(a.stdout, format, args...)
	return err
}

// printDone prints the result of a completed change. It only warns if the write fails, because a failing exit code
// could make a script repeat the change.
func (a *app) printDone(result any, format string, args ...any) error {
	signal.Ignore(syscall.SIGPIPE) // SIGPIPE would terminate the process with a failure status
	if err := a.print(result, format, args...); err != nil {
		fmt.Fprintf(a.stderr, "cairn: the command succeeded, but the output could not be written (%v): %s\n", err, oneLine(fmt.Sprintf(format, args...)))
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

// printText prints a confirmation in text mode only. Scripts rely on the exit code instead.
func (a *app) printText(format string, args ...any) error {
	if !a.text() {
		return nil
	}
	_, err := fmt.Fprintln(a.stdout, printable(fmt.Sprintf(format, args...)))
	return err
}

func yesNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}

func orDash(n uint64) amount {
	if n == 0 {
		return "-"
	}
	return amount(strconv.FormatUint(n, 10))
}

// quote appends s as a JSON string.
func quote(dst []byte, s string) []byte {
	dst, _ = jsontext.AppendQuote(dst, s) // the only possible error reports that invalid UTF-8 was replaced
	return dst
}

// printableLines escapes unprintable characters in s but preserves line breaks.
func printableLines(s string) string {
	lines := strings.Split(s, "\n")
	for i := range lines {
		lines[i] = printable(lines[i])
	}
	return strings.Join(lines, "\n")
}

// bytesText formats a byte count with a suitable unit, such as "312 B" or "4.0 MiB".
func bytesText(n int64) string {
	units := []string{"KiB", "MiB", "GiB", "TiB"}
	if n < 1<<10 {
		return fmt.Sprintf("%d B", n)
	}
	v := float64(n) / (1 << 10)
	i := 0
	for v >= 1024 && i < len(units)-1 {
		v /= 1024
		i++
	}
	return fmt.Sprintf("%.1f %s", v, units[i])
}

// Nearly every command uses these functions of package words, so they have short names.

func printable(s string) string       { return words.Printable(s) }
func oneLine(s string) string         { return words.OneLine(s) }
func textWidth(s string) int          { return words.Width(s) }
func truncate(s string, n int) string { return words.Truncate(s, n) }

func thousands[N int | int64 | uint64](n N) string            { return words.Thousands(n) }
func counted[N int | int64 | uint64](n N, noun string) string { return words.Counted(n, noun) }
func plural[N int | int64 | uint64](n N, one, several string) string {
	return words.Plural(n, one, several)
}

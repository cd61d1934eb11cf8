// Command dpkg converts the log of a Debian machine's package manager to events for `cairn import`, with one stream for each
// package.
//
// An event depends only on its line and on the number of identical lines before it. Importing the log again after it
// has grown is therefore idempotent: old lines get the same event IDs.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/google/uuid"
)

func main() {
	if err := convert(os.Stdin, os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "dpkg:", err)
		os.Exit(1)
	}
}

// newEvent is an event in the input format of `cairn import`.
type newEvent struct {
	Stream string            `json:"stream"`
	Type   string            `json:"type"`
	ID     string            `json:"id"`
	Tags   []string          `json:"tags,omitempty"`
	Data   map[string]string `json:"data"`
}

// convert writes an event for each line. It reports unparsable lines on stderr and skips them.
func convert(in io.Reader, stdout, stderr io.Writer) error {
	lines, out := bufio.NewReader(in), json.NewEncoder(stdout)
	seen := map[string]int{} // dpkg can log identical lines within one second
	for {
		line, err := lines.ReadString('\n')
		if errors.Is(err, io.EOF) {
			return nil // leave an incomplete last line for the next import
		}
		if err != nil {
			return err
		}
		e, err := parse(strings.TrimSuffix(line, "\n"))
		if err != nil {
			fmt.Fprintln(stderr, "dpkg:", err)
			continue
		}
		e.ID = uuid.NewSHA1(uuid.NameSpaceOID, fmt.Append(nil, line, seen[line])).String()
		seen[line]++
		if err := out.Encode(e); err != nil {
			return err
		}
	}
}

// actions maps the action in an `ACTION PACKAGE INSTALLED AVAILABLE` line to an event type.
var actions = map[string]string{
	"install":   "InstallStarted",
	"upgrade":   "UpgradeStarted",
	"configure": "ConfigureStarted",
	"trigproc":  "TriggerProcessingStarted",
	"disappear": "DisappearanceStarted",
	"remove":    "RemovalStarted",
	"purge":     "PurgeStarted",
}

// parse parses a line. dpkg(1) describes the forms under --log.
func parse(line string) (newEvent, error) {
	f := strings.Fields(line)
	unknown := fmt.Errorf("%q is not a line that dpkg writes", line)
	if len(f) < 5 {
		return newEvent{}, unknown
	}
	at, err := time.Parse(time.DateTime, f[0]+" "+f[1])
	if err != nil {
		return newEvent{}, unknown
	}
	e := newEvent{Stream: "dpkg-runs", Data: map[string]string{"time": at.Format("2006-01-02T15:04:05")}} // the log has no time zone
	put := func(name, value string) {
		if value != "<none>" {
			e.Data[name] = value
		}
	}
	action, rest := f[2], f[3:]
	switch {
	case action == "startup":
		e.Type = "RunStarted"
		put("kind", rest[0])
		put("command", rest[1])
		return e, nil
	case action == "conffile":
		e.Type = "ConffileDecided"
		put("file", strings.Join(rest[:len(rest)-1], " "))
		put("decision", rest[len(rest)-1])
		return e, nil
	case action == "status" && len(rest) == 3:
		e.Type = "StatusChanged"
		put("status", rest[0])
		put("installed_version", rest[2])
		rest = rest[1:]
	case actions[action] != "" && len(rest) == 3:
		e.Type = actions[action]
		put("installed_version", rest[1])
		put("available_version", rest[2])
	default:
		return newEvent{}, unknown
	}
	name, _, _ := strings.Cut(rest[0], ":") // strip the architecture suffix
	e.Stream, e.Tags = "package-"+rest[0], []string{"package:" + name}
	return e, nil
}

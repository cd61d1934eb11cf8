package main

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for _, test := range []struct {
		line, typ, stream string
		data              map[string]string
	}{
		{"startup archives unpack", "RunStarted", "dpkg-runs", map[string]string{"kind": "archives", "command": "unpack"}},
		{"install hello:amd64 <none> 2.10-3", "InstallStarted", "package-hello:amd64", map[string]string{"available_version": "2.10-3"}},
		{"upgrade hello:amd64 2.10-3 1:2.12~rc1+b2", "UpgradeStarted", "package-hello:amd64", map[string]string{"installed_version": "2.10-3", "available_version": "1:2.12~rc1+b2"}},
		{"configure hello 2.10-3 <none>", "ConfigureStarted", "package-hello", map[string]string{"installed_version": "2.10-3"}},
		{"status not-installed x:all <none>", "StatusChanged", "package-x:all", map[string]string{"status": "not-installed"}},
		{"conffile /etc/x y.conf keep", "ConffileDecided", "dpkg-runs", map[string]string{"file": "/etc/x y.conf", "decision": "keep"}},
	} {
		test.data["time"] = "2026-01-02T10:00:00"
		got, err := parse("2026-01-02 10:00:00 " + test.line)
		if err != nil || got.Type != test.typ || got.Stream != test.stream || !reflect.DeepEqual(got.Data, test.data) {
			t.Errorf("%s\ngot %+v, %v", test.line, got, err)
		}
	}
	for _, line := range []string{
		"", "hello", "2026-01-02 10:00:00", "2026-13-02 10:00:00 startup archives unpack", "yesterday noon startup archives unpack",
		"2026-01-02 10:00:00 explode x:all 1 <none>", "2026-01-02 10:00:00 install x:all <none>", "2026-01-02 10:00:00 status installed",
	} {
		if e, err := parse(line); err == nil {
			t.Errorf("%q: got %+v, want an error", line, e)
		}
	}
}

// convertText converts a log, and returns its events and the messages.
func convertText(t *testing.T, text string) (events []newEvent, said string) {
	t.Helper()
	var out, messages bytes.Buffer
	if err := convert(strings.NewReader(text), &out, &messages); err != nil {
		t.Fatal(err)
	}
	for decoder := json.NewDecoder(&out); decoder.More(); {
		var e newEvent
		if err := decoder.Decode(&e); err != nil {
			t.Fatal(err)
		}
		events = append(events, e)
	}
	return events, messages.String()
}

// When a log has grown, the old lines still give the same events. No two have the same id.
func TestConvert_Repeatable(t *testing.T) {
	text, err := os.ReadFile("testdata/dpkg.log")
	if err != nil {
		t.Fatal(err)
	}
	before, said := convertText(t, string(text))
	if len(before) != 17 || said != "" {
		t.Errorf("%d events; %s", len(before), said)
	}
	ids := map[string]bool{}
	for _, e := range before {
		ids[e.ID] = true
	}
	if len(ids) != len(before) {
		t.Error("two events have the same id")
	}
	after, _ := convertText(t, string(text)+"2026-03-01 00:00:00 startup archives unpack\n")
	if len(after) != len(before)+1 || !reflect.DeepEqual(after[:len(before)], before) {
		t.Error("events of old lines have changed")
	}
}

// An unterminated line is left for the next run. An invalid line does not stop the others.
func TestConvert_PartialAndInvalidLines(t *testing.T) {
	events, said := convertText(t, "nonsense\n2026-01-02 10:00:00 startup archives unpack\n2026-01-02 10:00:00 install x:all <none> 1")
	if len(events) != 1 || said != "dpkg: \"nonsense\" is not a line that dpkg writes\n" {
		t.Errorf("got %+v, %s", events, said)
	}
}

package server

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A repeated warning is logged at growing intervals with a count, separately for each subject.
func TestRepeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		logger := slog.New(newRepeats(newHandler(&Config{LogFormat: "text"}, &out)))
		lines := func(want ...string) {
			t.Helper()
			got := strings.Split(strings.TrimSpace(out.String()), "\n")
			if out.Len() == 0 {
				got = nil
			}
			for i, line := range got {
				_, got[i], _ = strings.Cut(line, " ") // drops the timestamp
			}
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("got %q, want %q", got, want)
			}
			out.Reset()
		}
		away := func(id string, port int) {
			logger.Warn("server away", "id", id, "error", errors.New(fmt.Sprint("port ", port)), "for", time.Duration(port))
		}
		for port := range 59 {
			away("a", port)
			time.Sleep(time.Second)
		}
		lines(`level=WARN msg="server away" id=a error="port 0" for=0s`)
		away("b", 1)
		logger.With("id", "c").Warn("server away")
		logger.With("id", "c").Warn("server away")
		lines(`level=WARN msg="server away" id=b error="port 1" for=1ns`, `level=WARN msg="server away" id=c`)
		time.Sleep(time.Second)
		away("a", 60)
		away("a", 61)
		lines(`level=WARN msg="server away" id=a error="port 60" for=60ns repeated=58`)
		type term uint64 // a number of its own type is a subject, as in the cluster's "no longer leading"
		logger.Warn("stepped down", "term", term(2))
		logger.Warn("stepped down", "term", term(3))
		lines(`level=WARN msg="stepped down" term=2`, `level=WARN msg="stepped down" term=3`)
		for range 2 {
			logger.Info("leading")
		}
		lines("level=INFO msg=leading", "level=INFO msg=leading")
		time.Sleep(time.Hour)
		away("a", 1)
		lines(`level=WARN msg="server away" id=a error="port 1" for=1ns`)
	})
}

// A persistent warning is logged about once an hour. If it stops and recurs, it is logged immediately.
func TestRepeats_Lasting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		logger := slog.New(newRepeats(newHandler(&Config{LogFormat: "text"}, &out)))
		for range 24 * 60 * 6 {
			logger.Warn("away")
			time.Sleep(10 * time.Second)
		}
		if n := strings.Count(out.String(), "\n"); n < 24 || n > 30 {
			t.Errorf("%d lines in a day", n)
		}
		out.Reset()
		time.Sleep(3 * time.Minute)
		logger.Warn("away")
		if !strings.Contains(out.String(), "msg=away\n") {
			t.Errorf("away again: %q", &out)
		}
	})
}

// Suppressed repeats are still logged at the debug level.
func TestRepeats_Debug(t *testing.T) {
	var out bytes.Buffer
	logger := slog.New(newRepeats(newHandler(&Config{LogFormat: "text", LogLevel: slog.LevelDebug}, &out)))
	for range 3 {
		logger.Warn("away")
	}
	if got := out.String(); strings.Count(got, "level=WARN") != 1 || strings.Count(got, "level=DEBUG") != 2 {
		t.Errorf("got %s", got)
	}
}

package server

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Every logged warning and error has advice for the operator, either in the hints table or in the logging call.
func TestMessages(t *testing.T) {
	// The pattern finds messages that are literals in a logging call, assigned to a variable named text, passed to warn, or
	// paired with a level.
	said := regexp.MustCompile(`(?:(?:[lL]ogger|log)\.(?:Warn|Error)\(|\.Log\(ctx, level, )"([^"]+)"|(?:\btext :?= |\.warn\(.*, )"([^"]{2,})"|"([^"]+)", slog\.Level(?:Warn|Error)`)
	chosenHasHint := regexp.MustCompile(`\.(?:Warn|Error|Log)\(.*\b(?:text|message), .*"hint"`)
	unknown, messages := regexp.MustCompile(`[lL]ogger\.(?:Warn|Error)\((?:[^"t]|t[^e])`), 0
	for _, dir := range []string{"cluster", "feature", "fsm", "httpapi", "internal", "log", "server", "snapshot"} {
		err := filepath.WalkDir(filepath.Join("..", dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, "_faults.go") {
				return err
			}
			source, err := os.ReadFile(path)
			for _, m := range said.FindAllSubmatch(source, -1) {
				_, call, _ := bytes.Cut(source, m[0])
				call, _, _ = bytes.Cut(call, []byte(")\n"))
				own := m[1] != nil && bytes.Contains(call, []byte(`"hint"`)) || m[1] == nil && chosenHasHint.Match(source)
				if text := string(m[1]) + string(m[2]) + string(m[3]); !own && hints[text] == "" {
					t.Errorf("%s: %q does not say what to do: add it to server/hints.go", path, text)
				}
				messages++
			}
			if m := unknown.Find(source); m != nil {
				t.Errorf("%s: the test doesn't know what %s… says: call it text", path, m)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if messages < 50 {
		t.Errorf("only %d messages were found", messages)
	}
}

func TestMessages_HaveOneHint(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		var out bytes.Buffer
		logger := newLogger(&Config{LogFormat: format}, &out).With("component", "test")
		logger.Info("segment is damaged")
		logger.Error("segment is damaged")
		logger.Warn("background task keeps failing", "hint", "its own", "segment", 7)
		logger.Warn("said by a library")
		lines := strings.Split(out.String(), "\n")
		for i, want := range []string{"", "replace the disk", "its own", ofLibrary} {
			if strings.Count(lines[i], "hint") != min(1, len(want)) || !strings.Contains(lines[i], want) {
				t.Errorf("got %s, want the hint %q", lines[i], want)
			}
		}
	}
}

package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cairn/cmd/cairn/cli"
)

// A repeated flag that selects something either keeps both values or fails: `erase --stream a --stream b` must not silently skip a.
func TestFlags_Twice(t *testing.T) {
	t.Parallel()
	samples := map[string][2]string{"position": {"3", "4"}, "uint16": {"3", "4"}, "uint64": {"3", "4"}, "intSlice": {"3", "4"}, "TYPE:NUMBER": {"A:1", "B:2"}}
	refused, added := 0, 0
	eachCommand(newRoot(&cli.App{}), func(c *cobra.Command) {
		if c.DisableFlagParsing { // the node's flags are tested in package server
			return
		}
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			two, known := samples[f.Value.Type()]
			if !known {
				two = [2]string{"first", "second"}
			}
			_, setting := f.Annotations[cli.SettingAnnotation]
			switch f.Value.Type() {
			case "bool", "int", "uint32", "float64", "duration": // modes, counts and durations may be overridden
				setting = true
			}
			if setting {
				return
			}
			if err := c.ParseFlags([]string{"--" + f.Name, two[0], "--" + f.Name, two[0]}); err != nil {
				t.Errorf("%s --%s, with the same value twice: %v", c.CommandPath(), f.Name, err)
			}
			switch err := c.ParseFlags([]string{"--" + f.Name, two[1]}); {
			case err != nil:
				refused++
			case strings.Contains(f.Value.String(), two[0]) && strings.Contains(f.Value.String(), two[1]):
				added++
			default:
				t.Errorf("%s --%s %s --%s %s is taken for %s", c.CommandPath(), f.Name, two[0], f.Name, two[1], f.Value)
			}
		})
	})
	if refused < 50 || added < 20 {
		t.Errorf("%d flags refuse a second value, and %d add it", refused, added)
	}
}

func TestFlags_Alias(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.ok(t, importLines(1, 3), "import")
	if out := n.ok(t, "", "read", "--all", "-o", "text", "-n", "1", "-n", "2", "-o", "json"); strings.Count(out, "\n") != 2 {
		t.Errorf("an alias with -n 1 and -o text, changed to 2 and json: %s", out)
	}
}

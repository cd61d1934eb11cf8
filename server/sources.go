package server

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"cairn/internal/yamljson"
)

// A setting has three sources. From the highest precedence to the lowest, they are:
//
//	-log-format json        a flag
//	CAIRN_LOG_FORMAT=json   an environment variable
//	log_format: json        a line of the YAML file that -config names
//
// parseCommand applies them in the opposite order, so that each overwrites the weaker ones. It records the origin of
// each value, so that an error can name the setting as the user wrote it.

// command is the parsed command line.
type command struct {
	help, version bool
	check         bool // check the running node with this config instead of starting one
	config        Config
}

// parseCommand reads the arguments, the environment and the file, in that order of precedence, and
// validates the result. Its error reports all errors of one source, or all that Validate finds.
func parseCommand(args []string, getenv func(string) string) (command, error) {
	flags, err := parseArgs(args)
	if err != nil {
		return command{}, err
	}
	if flags["help"] != "" || flags["version"] != "" {
		return command{help: flags["help"] != "", version: flags["version"] != ""}, nil
	}

	cmd := command{config: defaultConfig(), check: flags["check"] != ""}
	cmd.config.API.Settings = map[string]string{}
	var faults []error
	set := func(name, origin, value string) {
		cmd.config.origin[name] = origin
		cmd.config.API.Settings[name] = value
		if err := cmd.config.set(name, value); err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", origin, err))
		}
	}

	file := cmp.Or(flags["config"], getenv("CAIRN_CONFIG"))
	if file != "" {
		if err := readFile(file, set); err != nil {
			return command{}, err
		}
	}
	for _, s := range settings {
		value := getenv(variable(s.name))
		if value != "" {
			set(s.name, variable(s.name), value)
		}
	}

	for _, s := range settings {
		if value, given := flags[s.name]; given {
			set(s.name, "-"+s.name, value)
		}
	}
	cmd.config.applyAdvertise()
	cmd.config.normalizeAddresses()
	// A value that could not be parsed has left the setting unchanged, so Validate does not report
	// it again.
	return cmd, errors.Join(append(faults, cmd.config.Validate())...)
}

// others lists the known CAIRN_* variables that are not node settings: the config file path, and those of the CLI and scripts.
var others = []string{"CONFIG", "NODE", "CA", "TOKEN", "BIN"}

// misspelt returns a hint for each variable whose name is close to that of a setting. Other names
// that begin with CAIRN_ are allowed: Kubernetes, for example, sets CAIRN_PORT for a service called
// cairn.
func misspelt(environment []string) []string {
	var hints []string
	for _, entry := range environment {
		name, _, _ := strings.Cut(entry, "=")
		short, hasPrefix := strings.CutPrefix(name, "CAIRN_")
		setting := strings.ToLower(strings.ReplaceAll(short, "_", "-"))
		_, known := settingNamed(setting)
		if !hasPrefix || known || slices.Contains(others, short) {
			continue
		}
		similar := nearest(setting)
		if similar != "" {
			hints = append(hints, fmt.Sprintf("there is no %s; did you mean %s?", name, variable(similar)))
		}
	}
	return hints
}

// parseArgs parses -name value and -name=value, with one or two dashes. A boolean flag needs no value.
func parseArgs(args []string) (map[string]string, error) {
	flags := map[string]string{}
	var faults []error
	for i := 0; i < len(args); i++ {
		arg := args[i]
		name, isFlag := strings.CutPrefix(arg, "-")
		if !isFlag || name == "" || name == "-" {
			faults = append(faults, fmt.Errorf("%q is not a flag; see cairn-node -help", arg))
			continue
		}
		name, value, hasValue := strings.Cut(strings.TrimPrefix(name, "-"), "=")
		switch name {
		case "h", "help":
			return map[string]string{"help": "yes"}, nil
		case "version":
			return map[string]string{"version": "yes"}, nil
		case "check":
			flags["check"] = "yes"
			continue
		}
		s, known := settingNamed(name)
		if !known && name != "config" {
			hint := suggest("-", nearest(name))
			faults = append(faults, fmt.Errorf("there is no flag -%s%s; see cairn-node -help", name, hint))
			// Skip the unknown flag's value, so that it is not reported as a second error.
			if !hasValue && i+1 < len(args) && !strings.HasPrefix(args[i+1], "-") {
				i++
			}
			continue
		}

		isBoolean := known && s.value == ""
		booleanFollows := i+1 < len(args) && (args[i+1] == "true" || args[i+1] == "false")
		if isBoolean && !hasValue && !booleanFollows {
			value = "true"
			hasValue = true
		}
		if !hasValue {
			i++
			if i == len(args) {
				faults = append(faults, fmt.Errorf("-%s needs a value", name))
				break
			}
			value = args[i]
		}
		if before, repeated := flags[name]; repeated && slices.Contains(lists, name) {
			value = before + "," + value
		}
		flags[name] = value
	}
	return flags, errors.Join(faults...)
}

// readFile calls set for every setting in a YAML file. The file must be one mapping of known keys to scalars or, for
// some settings, lists.
func readFile(name string, set func(name, origin, value string)) error {
	b, err := os.ReadFile(name)
	if err != nil {
		return fmt.Errorf("-config: %w", err)
	}
	root, err := onlyDocument(b)
	if err != nil {
		return fmt.Errorf("-config: %s: %w", name, err)
	}
	if root == nil {
		return nil
	}

	if err := yamljson.NewSource(b).Check(root); err != nil {
		return fmt.Errorf("-config: %s: %w", name, err)
	}
	if root.Kind != yaml.MappingNode {
		return fmt.Errorf("-config: %s: is not a list of settings like \"http: 127.0.0.1:7070\"", name)
	}
	base := filepath.Base(name)
	var faults []error
	seen := map[string]bool{}
	for i := 0; i+1 < len(root.Content); i += 2 {
		keyNode := root.Content[i]
		valueNode := root.Content[i+1]
		origin := fmt.Sprintf("%s:%d: %s", base, keyNode.Line, keyNode.Value)
		setting := strings.ReplaceAll(keyNode.Value, "_", "-")
		_, known := settingNamed(setting)
		value, isPlain := scalar(valueNode)
		switch {
		case !known || strings.Contains(keyNode.Value, "-"):
			faults = append(faults, fmt.Errorf("%s: is not a setting%s", origin, suggest("", key(nearest(setting)))))
		case seen[setting]:
			faults = append(faults, fmt.Errorf("%s: is set twice", origin))
		case !isPlain || (valueNode.Kind == yaml.SequenceNode && !slices.Contains(lists, setting)):
			faults = append(faults, fmt.Errorf("%s: needs a plain value", origin))
		default:
			set(setting, origin, value)
		}
		seen[setting] = true
	}
	return errors.Join(faults...)
}

// onlyDocument returns the first document of a YAML file, nil if the file is empty. Any further
// document must be empty.
func onlyDocument(b []byte) (*yaml.Node, error) {
	var root *yaml.Node
	dec := yaml.NewDecoder(bytes.NewReader(b))
	for {
		var doc yaml.Node
		err := dec.Decode(&doc)
		switch {
		case errors.Is(err, io.EOF):
			return root, nil
		case err != nil:
			return nil, err
		case root == nil:
			root = doc.Content[0]
		case doc.Content[0].Tag != "!!null":
			return nil, fmt.Errorf("line %d: a second document begins; put all settings into one, without \"---\" between them", doc.Line)
		}
	}
}

// scalar returns the text of a YAML scalar, or of a list of scalars joined by commas.
func scalar(n *yaml.Node) (string, bool) {
	if n.Kind != yaml.SequenceNode {
		return n.Value, n.Kind == yaml.ScalarNode && n.Tag != "!!null"
	}
	parts := make([]string, 0, len(n.Content))
	for _, item := range n.Content {
		if item.Kind != yaml.ScalarNode {
			return "", false
		}
		parts = append(parts, item.Value)
	}
	return strings.Join(parts, ","), true
}

// lists names the settings that accept multiple values: a list in the file, or repeated flags. For other repeated flags
// the last one wins, so that a wrapper script can override its caller.
var lists = []string{"join", "hosts", "allow-origin"}

// suggest returns " (did you mean …?)" for a result of nearest, or "" if there is none.
func suggest(prefix, best string) string {
	if best != "" {
		return fmt.Sprintf(" (did you mean %s%s?)", prefix, best)
	}
	return ""
}

// nearest returns the setting that is close to name, "" if none is.
func nearest(name string) string {
	const maxEdits = 2
	best := ""
	distance := maxEdits + 1
	for _, s := range settings {
		d := editDistance(name, s.name)
		if d < distance {
			best, distance = s.name, d
		}
	}
	return best
}

// editDistance is the number of insertions, deletions and replacements between
// two short words.
func editDistance(a, b string) int {
	// After i rounds, row[j] is the distance between a[:i] and b[:j].
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

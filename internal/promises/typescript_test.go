package promises

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The TypeScript compiler emits declarations in a regular format, so this file can parse them without it.

// declaration is a class, an interface or another type.
type declaration struct {
	kind, head, body string
}

type declarations map[string]declaration

var (
	comments = regexp.MustCompile(`(?s)/\*.*?\*/`)
	exported = regexp.MustCompile(`(?m)^export (?:type )?(\*|\{[^}]*\}) from "\./(\w+)\.js"`)
	declared = regexp.MustCompile(`(?m)^export (?:declare )?(?:abstract )?(class|interface|type|function|const) (\w+)`)
	ofAPI    = regexp.MustCompile(`\bapi\.(\w+)`)
	word     = regexp.MustCompile(`\w+`)
	modifier = regexp.MustCompile(`^(static|readonly|abstract) `)
)

// programsMake lists the types with required members that applications construct. Types without required members are treated as
// options.
var programsMake = []string{"CheckpointStore", "Decider", "NewStreamEvent", "Condition", "QueryItem", "GroupDefinition"}

func typescript(t *testing.T) []string {
	t.Helper()
	files := map[string]string{}
	paths, err := filepath.Glob("../../clients/typescript/dist/*.d.ts")
	if err != nil || len(paths) == 0 {
		t.Fatalf("the TypeScript client has no declarations: %v", err)
	}
	own := map[string]declarations{}
	everything := declarations{}
	for _, path := range paths {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		name := strings.TrimSuffix(filepath.Base(path), ".d.ts")
		// Replace arrows, so that their > is not parsed as a closing bracket.
		files[name] = strings.ReplaceAll(comments.ReplaceAllString(string(b), ""), "=>", "→")
		own[name] = declarationsOf(files[name])
		if name != "api" {
			maps.Copy(everything, own[name])
		}
	}
	exports := exportsOf("index", files, own)
	for _, name := range slices.Sorted(maps.Keys(exportsOf("browser", files, own))) {
		if _, ok := exports[name]; !ok {
			t.Errorf("only browsers have %s", name)
		}
	}
	var lines []string
	for name := range exports {
		lines = append(lines, "import "+name)
	}
	addParts(exports, everything, own["api"])
	for name, d := range exports {
		for base := d; base.kind == "class"; {
			of := base.base()
			if base = everything[of]; of == "Error" || exports[of].kind != "" {
				lines = append(lines, name+" is "+of)
			}
		}
		lines = append(lines, d.lines(name, everything)...)
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

func declarationsOf(file string) declarations {
	found := declarations{}
	for _, at := range declared.FindAllStringSubmatchIndex(file, -1) {
		d := declaration{kind: file[at[2]:at[3]]}
		text := file[at[5]:]
		if d.kind == "class" || d.kind == "interface" {
			begin := strings.Index(text, " {\n") + 1
			d.head = text[:begin]
			d.body, _ = inside(text[begin:])
		} else {
			d.body = split(text, ';')[0]
		}
		found[file[at[4]:at[5]]] = d
	}
	return found
}

// exportsOf returns a file's exports, including re-exports.
func exportsOf(name string, files map[string]string, own map[string]declarations) declarations {
	all := maps.Clone(own[name])
	for _, m := range exported.FindAllStringSubmatch(files[name], -1) {
		from := exportsOf(m[2], files, own)
		if m[1] == "*" {
			maps.Copy(all, from)
			continue
		}
		for _, one := range word.FindAllString(m[1], -1) {
			if one != "type" {
				all[one] = from[one]
			}
		}
	}
	return all
}

// addParts adds the request and response types that exported types refer to.
func addParts(exports, everything, api declarations) {
	var names []string
	for _, d := range exports {
		for ; d.kind != ""; d = everything[d.base()] {
			for _, m := range ofAPI.FindAllStringSubmatch(d.body, -1) {
				names = append(names, m[1])
			}
		}
	}
	for i := 0; i < len(names); i++ {
		d, ok := api[names[i]]
		if !ok {
			continue
		}
		delete(api, names[i])
		names = append(names, word.FindAllString(d.body, -1)...)
		if exports[names[i]].kind == "class" { // an error class has the same name as this JSON type
			names[i] = "api." + names[i]
		}
		exports[names[i]] = d
	}
}

// base returns what a class or an interface extends.
func (d declaration) base() string {
	_, of, _ := strings.Cut(d.head, " extends ")
	if _, afterParameters, ok := strings.Cut(d.head, "> extends "); ok {
		of = afterParameters
	}
	if d.kind == "class" || !strings.Contains(d.head, "<") {
		return word.FindString(of)
	}
	return "" // "extends" may be a type parameter's constraint here
}

// lines returns the members of a type, with those that it inherits.
func (d declaration) lines(name string, all declarations) (lines []string) {
	switch d.kind {
	case "class", "interface":
		body := d.body
		for base := all[d.base()]; base.kind != ""; base = all[base.base()] {
			if strings.Contains(body, "constructor(") {
				base.body = strings.ReplaceAll(base.body, "constructor(", "#constructor(")
			}
			body += base.body
		}
		return members(name, body, d.kind == "interface")
	case "type":
		_, is, _ := strings.Cut(d.body, "= ")
		for _, one := range split(is, '|') {
			if one = strings.TrimSpace(one); strings.HasPrefix(one, "{") {
				if body, rest := inside(one); rest == "" {
					lines = append(lines, members(name, body, true)...)
				}
			}
		}
	}
	return lines
}

// members returns a line for each member. For a type that applications construct, one line lists all members.
func members(name, body string, object bool) []string {
	var lines, names []string
	needed := false
	for _, member := range split(body, ';') {
		member = modifier.ReplaceAllString(strings.TrimSpace(member), "")
		if member == "" || member[0] == '#' || strings.HasPrefix(member, "protected ") {
			continue
		}
		what := strings.TrimSpace(split(split(split(member, ':')[0], '(')[0], '<')[0])
		names = append(names, what)
		needed = needed || !strings.HasSuffix(what, "?")
		line := strings.TrimSuffix(name+"."+what, ".constructor")
		rest := member[len(what):]
		if strings.HasPrefix(rest, "<") {
			_, rest = inside(rest)
		}
		if strings.HasPrefix(rest, "(") && !object {
			line += "(" + arguments(rest) + ")"
		}
		lines = append(lines, line)
	}
	if object && (!needed || slices.Contains(programsMake, name)) {
		return []string{name + "(*, " + strings.Join(names, ", ") + ")"}
	}
	return lines
}

func arguments(text string) string {
	list, _ := inside(text)
	var names []string
	for _, one := range split(list, ',') {
		name := strings.TrimSpace(split(one, ':')[0])
		if strings.HasPrefix(name, "{") {
			_, mark := inside(name)
			name = "options" + mark
		}
		if name != "" {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

// split splits text at each separator outside brackets.
func split(text string, separator rune) []string {
	depth, begin := 0, 0
	var parts []string
	for i, r := range text {
		if r == separator && depth == 0 {
			parts = append(parts, text[begin:i])
			begin = i + len(string(r))
		}
		switch r {
		case '(', '[', '{', '<':
			depth++
		case ')', ']', '}', '>':
			depth--
		}
	}
	return append(parts, text[begin:])
}

// inside returns what the first brackets enclose, and what follows them.
func inside(text string) (within, rest string) {
	depth := 0
	for i, r := range text {
		switch r {
		case '(', '[', '{', '<':
			depth++
		case ')', ']', '}', '>':
			if depth--; depth == 0 {
				return text[1:i], text[i+1:]
			}
		}
	}
	return text, ""
}

package ui

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
)

// These patterns match the only import and export syntax that the bundler supports. A module in page/ that uses other
// syntax fails to run, which the tests detect.
var (
	importing = regexp.MustCompile(`(?m)^import (\{[^}]*\}) from "\./(\w+)\.js";$`)
	exporting = regexp.MustCompile(`(?m)^export ((?:async )?(?:function|class|const) (\w+))`)
)

// join bundles a JavaScript module and its transitive imports into one script, because each file costs a browser about
// 5 ms. Each module becomes a function that returns its exports and runs once, after its imports.
func join(module string) []byte {
	var script bytes.Buffer
	joined := map[string]bool{}
	var add func(name string)
	add = func(name string) {
		if joined[name] {
			return
		}
		joined[name] = true
		text := source(name + ".js")
		for _, found := range importing.FindAllSubmatch(text, -1) {
			add(string(found[2]))
		}
		var exports []string
		for _, found := range exporting.FindAllSubmatch(text, -1) {
			exports = append(exports, string(found[2]))
		}
		text = importing.ReplaceAll(text, []byte("const $1 = $$$2;"))
		text = exporting.ReplaceAll(text, []byte("$1"))
		fmt.Fprintf(&script, "const $%s = (() => {\n%s\nreturn { %s };\n})();\n", name, text, strings.Join(exports, ", "))
	}
	add(module)
	return script.Bytes()
}

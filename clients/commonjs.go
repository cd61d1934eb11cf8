package clients

import (
	"regexp"
	"strings"
)

// The TypeScript compiler writes each import and export at the start of a line, in one of these forms.
var (
	importLine   = regexp.MustCompile(`^import (?:\* as )?(\w+|\{.*\}) from (".*");$`)
	reexportLine = regexp.MustCompile(`^export (\*|\{[\w, ]*\}) from (".*");$`)
	exportLine   = regexp.MustCompile(`^export (?:async )?(?:function\*?|class|const) (\w+)`)
)

// commonJS converts a compiled module of the TypeScript client for loaders that lack ES modules, such as Jest's. Converting it
// here keeps a second build out of the repository and the binaries. Line numbers are preserved.
//
// Imports become constants, which is equivalent because the client has no import cycles and no mutable exports. Any other form
// of import or export remains in the result, and fails TestForNPM.
func commonJS(module string) string {
	lines := strings.Split(module, "\n")
	var exported []string
	for i, line := range lines {
		if m := importLine.FindStringSubmatch(line); m != nil {
			line = "const " + strings.ReplaceAll(m[1], " as ", ": ") + " = require(" + m[2] + ");"
		} else if m := reexportLine.FindStringSubmatch(line); m != nil {
			line = "{ const " + m[1] + " = require(" + m[2] + "); Object.assign(exports, " + m[1] + "); }"
			if m[1] == "*" {
				line = "Object.assign(exports, require(" + m[2] + "));"
			}
		} else if m := exportLine.FindStringSubmatch(line); m != nil {
			line = strings.TrimPrefix(line, "export ")
			exported = append(exported, m[1])
		} else if line == "export {};" {
			line = ""
		}
		lines[i] = strings.ReplaceAll(line, "await import(", "require(")
	}
	return `"use strict"; Object.defineProperty(exports, "__esModule", { value: true }); ` + strings.Join(lines, "\n") +
		"Object.assign(exports, { " + strings.Join(exported, ", ") + " });\n"
}

// bothFormats returns the ES module and the CommonJS version of a file in dist.
//
// The formats share their declarations, because TypeScript treats two declarations of a class with private fields as different
// types. Adapters are the exception: they must refer to their framework's declarations in the application's format.
func bothFormats(name, content string) (esm, cjs string) {
	module, isDeclaration := strings.CutSuffix(name, ".d.ts")
	switch {
	case !isDeclaration:
		return content, commonJS(content)
	case strings.HasPrefix(name, "langgraph"), strings.HasPrefix(name, "openai"):
		return content, content
	}
	return `export * from "../cjs/` + module + `.js";` + "\n", content
}

package main

import (
	"fmt"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// limits are the rows of the table in docs/reference.md. {DIRECTORY NAME} stands for a constant of the code, and
// {DIRECTORY NAME bytes} for one that is a size.
var limits = [][2]string{
	{"an event", "{event MaxData bytes} of data, {event MaxMeta bytes} of `meta`, {event MaxTags} tags"},
	{"an append", "{event MaxAppendBytes bytes}, {event MaxAppendEvents} events, {event MaxConditions} conditions"},
	{"names", "{event MaxStream bytes} for a stream, {event MaxType bytes} for a type, {event MaxID bytes} for an ID, {event MaxTag bytes} for a tag"},
	{"a projection", "{fsm/projection MaxDefinition bytes}, with {fsm/projection maxRules} expressions and {fsm/projection maxParts} parts per event"},
	{"all projections", "{fsm/projection maxProjections} projections, including one for each workflow definition, with {fsm/projection maxDefinitions bytes} of definitions"},
	{"the indexes of a projection", "{fsm/projection MaxIndexes} indexes, with {fsm/projection MaxIndexFields} fields each"},
	{"a row", "{fsm/projection MaxState bytes}, and {fsm/projection MaxKey bytes} for its key"},
	{"a stream's state without a projection", "{fsm/projection maxMergedState bytes}, from {feature/rows maxReplay} events"},
	{"all consumer groups", "{fsm/group maxGroups} groups, including one for each workflow definition"},
	{"an expression", "{fsm/projection/expr MaxSource bytes}, with loops nested {fsm/projection/expr MaxNesting} deep"},
	{"an evaluation", "{fsm/projection/expr maxWork} steps, {fsm/projection/expr maxText bytes} of computed text"},
	{"all evaluations of an append", "{fsm/projection maxBudget} steps"},
	{"the pattern of `matches`", "{fsm/projection/expr maxPattern bytes}, {fsm/projection/expr maxRepeats} repeats"},
	{"a schema", "{fsm/projection/schema MaxSchema bytes}, with {fsm/projection/schema maxParts} subschemas and " +
		"{fsm/projection/schema maxPatterns} patterns of {fsm/projection/schema maxPattern bytes}"},
	{"an upcast or downcast", "{fsm/projection/schema MaxUpcast bytes}, {fsm/projection/schema maxExamples} examples"},
	{"all schemas", "{fsm/projection maxSchemas} schemas, totalling {fsm/projection/schema maxTotal bytes}"},
	{"a number that a schema checks", "{fsm/projection/schema maxDigits} digits, and an exponent of {fsm/projection/schema maxExponent}"},
	{"an erasure", "{feature/removal maxPlanEvents} events"},
}

func writeLimits(t *testing.T, b *strings.Builder) {
	b.WriteString("\n## Limits\n\nClients can read the request limits from `GET /v1/limits`.\n\n| Item | Maximum |\n|---|---|\n")
	for _, row := range limits {
		text := regexp.MustCompile(`\{[^}]+\}`).ReplaceAllStringFunc(row[1], func(named string) string {
			words := strings.Fields(strings.Trim(named, "{}"))
			n := constantOf(t, words[0], words[1])
			switch {
			case len(words) == 2:
				return fmt.Sprint(n)
			case n%(1<<20) == 0:
				return fmt.Sprint(n>>20, " MiB")
			case n%(1<<10) == 0:
				return fmt.Sprint(n>>10, " KiB")
			}
			return fmt.Sprint(n, " bytes")
		})
		fmt.Fprintf(b, "| %s | %s |\n", row[0], text)
	}
}

// constantOf reads a number from the source of a package, because most limits are not exported.
func constantOf(t *testing.T, directory, name string) int {
	files, err := filepath.Glob(filepath.Join("../..", directory, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	declared := regexp.MustCompile(`(?m)^(?:const |\t)` + name + ` += ([0-9_ <]+)(?://.*)?$`)
	for _, file := range files {
		if m := declared.FindStringSubmatch(readText(t, file)); m != nil {
			result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, m[1])
			if err != nil {
				t.Fatal(err)
			}
			n, err := strconv.Atoi(result.Value.ExactString())
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
	}
	t.Fatalf("%s has no constant %s that is a number", directory, name)
	return 0
}

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

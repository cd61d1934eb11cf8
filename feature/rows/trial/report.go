package trial

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/client/api"
)

// ShownFailures is the default maximum number of failed rows listed in a response.
const ShownFailures = 10

// Refusal returns the field of a schema registration that is at fault and the reason, or empty strings if the dry run
// passed.
func (faults *SchemaFaults) Refusal() (path, why string) {
	if len(faults.Hazards) > 0 && len(faults.Stops)+len(faults.Examples) == 0 {
		return "upcast", faults.Hazards[0].Reason + "; with stop_rows (--stop-rows) it is registered anyway"
	}
	if len(faults.Stops) > 0 {
		var texts []string
		for _, name := range slices.Sorted(maps.Keys(faults.Stops)) {
			for _, row := range faults.Stops[name] {
				texts = append(texts, "projection "+name+", "+rowText(row))
			}
		}
		return "upcast", fmt.Sprintf("it would stop rows of projections with guards, which then accept no more events: %s. Write the projections for the "+
			"new version and release them with the schema ('cairn apply'), or fix the upcast; with stop_rows it is registered anyway", someOf(texts))
	}
	if failed := faults.Examples; len(failed) > 0 {
		return "examples", fmt.Sprintf("projection %s has guards and can't fold the new schema version, so it would refuse every such event: %s. Write the "+
			"projection for the new version and release it with the schema ('cairn apply'); with stop_rows the schema is registered anyway", failed[0].Projection, failed[0].Reason)
	}
	return "", ""
}

// Refusal returns the field of a definition that is at fault and the reason, or empty strings if the dry
// run passed.
func (t *Result) Refusal() (path, why string) {
	switch {
	case t.MissingDowncast != "":
		return "schemas", t.MissingDowncast + ". With force it is defined anyway"
	case t.RollbackFault != "":
		return "when", t.RollbackFault + ". With force it is defined anyway"
	case t.Failed < t.Tried && t.Lost != nil:
		return "key", fmt.Sprintf("the event at position %d has no key that could be computed, so it may belong to any row, "+
			"and the guards would refuse every append that they check: %s. "+
			"Give it a key, or null if it belongs to no row", t.Lost.Position, t.Lost.Reason)
	case t.Guarding && len(t.Examples) > 0:
		return "definition", fmt.Sprintf("it has guards and can't fold this example, so it would refuse all such events: %s. "+
			"With force it is defined anyway", t.Summary().Examples[0])
	case t.locksRows:
		return "definition", fmt.Sprintf("it stops rows, to which its guards would then refuse appends: %s. With force it is defined anyway", rowText(*t.firstStop))
	case t.Failed < t.Tried || t.Failed == t.unfolded:
		return "", ""
	case t.KeepsRules && t.Lost == nil: // the same rows have stopped already
		return "", ""
	}
	return "definition", fmt.Sprintf("it fails for every event that it was tried with, %d of them: %s. With force it is defined anyway",
		t.Tried, t.failuresText())
}

func (t *Result) failuresText() string {
	var texts []string
	for _, f := range t.Summary().Failures {
		texts = append(texts, rowText(f))
	}
	return someOf(texts)
}

// Summary returns the API representation of t.
func (t *Result) Summary() api.Trial {
	trial := api.Trial{
		Tried:        t.Tried,
		Failed:       t.Failed,
		Deleted:      t.Unseen,
		DropsDeleted: t.Drops,
		Failures:     t.Stops[:min(ShownFailures, len(t.Stops))],
	}
	for _, f := range t.Examples {
		trial.Examples = append(trial.Examples, "type "+f.Key+", "+f.Reason)
	}
	return trial
}

// GuardRefusals returns the newest existing events that the tested definition's guards would have rejected.
func (t *Result) GuardRefusals() (list []api.GuardRefusal) {
	for _, e := range t.Refused[max(0, len(t.Refused)-ShownFailures):] {
		list = append(list, api.GuardRefusal{Stream: e.Stream, Position: e.Position, Reason: e.Reason})
	}
	return list
}

func rowText(f api.FailedRow) string {
	return fmt.Sprintf("row %q at position %d: %s", f.Key, f.Position, f.Reason)
}

// someOf joins the first five texts and adds a count of the rest.
func someOf(texts []string) string {
	const most = 5
	if len(texts) <= most {
		return strings.Join(texts, "; ")
	}
	return fmt.Sprintf("%s; and %d more", strings.Join(texts[:most], "; "), len(texts)-most)
}

package definitions

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"cairn/cmd/cairn/words"
	"cairn/feature/rows/namecheck"
	"cairn/fsm/group"
	"cairn/fsm/projection/schema"
)

// CheckNames looks for misspelled and lost names. Under an edition, it prints the findings that are not marked as intended
// to report, and fails if there are any. Otherwise it passes them to warn.
func (s *Set) CheckNames(report io.Writer, warn func(source string, warnings []string)) error {
	findings := s.Findings()
	for _, id := range s.Intended {
		if !slices.ContainsFunc(findings, func(f namecheck.Finding) bool { return f.ID == id }) {
			warn(EditionFile, []string{fmt.Sprintf("intended: %q matches no finding; remove it", id)})
		}
	}
	var marks []string
	for _, f := range findings {
		switch {
		case s.Edition == 0:
			warn(f.Source, []string{f.Message})
		case !slices.Contains(s.Intended, f.ID):
			fmt.Fprintln(report, words.Printable(f.Source+": "+f.Message))
			marks = append(marks, fmt.Sprintf("- %q\n", f.ID))
		}
	}
	if len(marks) == 0 {
		return nil
	}
	fmt.Fprintf(report, "\nTo mark a finding as intended, add its line to %s:\nintended:\n%s\n", EditionFile, strings.Join(marks, ""))
	return fmt.Errorf("the definitions have %s; correct each one, or mark it as intended", words.Counted(len(marks), "likely mistake"))
}

// Findings returns the likely mistakes in the set's names, including those that are marked as intended.
func (s *Set) Findings() []namecheck.Finding {
	all := namecheck.Definitions{Types: schema.Empty()}
	for _, d := range s.Schemas {
		r := d.Registration
		r.Continues = r.Renamed != "" && all.Types.IsNew(r.Renamed)
		isCycle := r.Renamed != "" && all.Types.Current(r.Renamed) == r.Type
		next, err := all.Types.Restore(&r)
		if err != nil || isCycle {
			continue // a cluster rejects the schema, unless it has the earlier versions that the set lacks
		}
		all.Types = next
		all.Schemas = append(all.Schemas, namecheck.Schema{Source: d.Source, Registration: &r})
	}
	for _, d := range s.Projections {
		all.Projections = append(all.Projections, namecheck.Projection{Source: d.Source, Definition: d.Definition})
	}
	for _, d := range s.Groups {
		if g, _, err := group.Parse(d.Name, d.JSON, nil); err == nil {
			all.Listeners = append(all.Listeners, namecheck.TypeList{Source: d.Source, Place: "match.types", Types: g.Match.Types})
		}
	}
	for _, d := range s.Processes {
		types := append([]string{d.Definition.Begins}, d.Definition.Hears...)
		all.Listeners = append(all.Listeners, namecheck.TypeList{Source: d.Source, Place: "begins or hears", Types: types})
	}
	return namecheck.Check(all)
}

package projectiontest

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"

	"cairn/cmd/cairn/definitions"
	"cairn/event"
	"cairn/fsm/projection/expr"
	"cairn/internal/jsondiff"
)

// Case is one validated test case. It installs the definitions in a new state machine, appends the given events one by
// one, and then appends the when events together. It compares the outcome of that append and the resulting rows with
// the expectations below.
type Case struct {
	file, name  string
	set         *definitions.Set
	paths       []string // from which set was loaded
	given, when []event.Event

	refused    string                    // part of the expected reason for rejecting when; empty if it must be accepted
	projection string                    // the projection that rows describes
	rows       map[string]jsontext.Value // expected states by key; nil if rows are not checked
	stopped    map[string]string         // part of the expected reason by key, in any projection
}

// Result is the outcome of a case.
type Result struct {
	File     string   `json:"file"`
	Name     string   `json:"name"`
	Passed   bool     `json:"passed"`
	Failures []string `json:"failures,omitempty"`
}

// String returns the verdict, followed by one line for each failure.
func (r *Result) String() string {
	if r.Passed {
		return fmt.Sprintf("ok    %s: %s", r.File, r.Name)
	}
	return fmt.Sprintf("FAIL  %s: %s\n        %s", r.File, r.Name, strings.Join(r.Failures, "\n        "))
}

func (r *Result) failf(format string, args ...any) {
	r.Passed = false
	r.Failures = append(r.Failures, fmt.Sprintf(format, args...))
}

// Run runs the case. An error means that it could not run, for example because a definition is invalid.
func (c *Case) Run(ctx context.Context) (*Result, error) {
	result := &Result{File: c.file, Name: c.name, Passed: true}
	m, err := openMachine()
	if err != nil {
		return nil, fmt.Errorf("%s: %s: %w", c.file, c.name, err)
	}

	runErr := c.run(ctx, m, result)
	closeErr := m.Close()
	if err := cmp.Or(errors.Join(runErr, closeErr), ctx.Err()); err != nil {
		return nil, fmt.Errorf("%s: %s: %w", c.file, c.name, err)
	}
	return result, nil
}

func (c *Case) run(ctx context.Context, m *machine, result *Result) error {
	if err := m.install(c.set); err != nil {
		return err
	}
	for i := range c.given {
		reason, err := m.append(ctx, c.given[i:i+1])
		if err != nil {
			return err
		}
		if reason != "" {
			result.failf("given[%d] was rejected: %s", i, reason)
			return nil
		}
	}

	if len(c.when) > 0 {
		reason, err := m.append(ctx, c.when)
		switch {
		case err != nil:
			return err
		case c.refused == "" && reason != "":
			result.failf("the append was rejected: %s", reason)
		case c.refused != "" && reason == "":
			result.failf("the append was accepted, want it rejected with %q", c.refused)
		case !strings.Contains(reason, c.refused):
			result.failf("the append was rejected with %q, want %q", reason, c.refused)
		}
	}

	if err := c.checkStopped(ctx, m, result); err != nil {
		return err
	}
	if c.rows == nil {
		return nil
	}
	return c.checkRows(ctx, m, result)
}

func (c *Case) checkStopped(ctx context.Context, m *machine, result *Result) error {
	notStopped := maps.Clone(c.stopped)
	for _, p := range c.set.Projections {
		failures, err := m.failures(ctx, p.Name)
		if err != nil {
			return err
		}
		for _, failure := range failures {
			delete(notStopped, failure.Key)
			reason := expr.Way(failure.Reason)
			want, expected := c.stopped[failure.Key]
			if !expected {
				result.failf("row %q of %s stopped: %s", failure.Key, p.Name, reason)
			} else if !strings.Contains(reason, want) {
				result.failf("row %q of %s stopped with %q, want %q", failure.Key, p.Name, reason, want)
			}
		}
	}

	for _, key := range slices.Sorted(maps.Keys(notStopped)) {
		result.failf("row %q did not stop, want it stopped with %q", key, notStopped[key])
	}
	return nil
}

func (c *Case) checkRows(ctx context.Context, m *machine, result *Result) error {
	got, err := m.states(ctx, c.projection)
	if err != nil {
		return err
	}
	allRows := maps.Clone(got)
	maps.Copy(allRows, c.rows)
	for _, key := range slices.Sorted(maps.Keys(allRows)) {
		changes, err := jsondiff.Of(got[key], c.rows[key])
		if err != nil {
			return err
		}
		for _, change := range changes {
			if !sameScalar(change.Old, change.New) {
				place := strings.TrimSpace(fmt.Sprintf("row %q %s", key, change.Path))
				result.failf("%s: got %s, want %s", place, cmp.Or(string(change.Old), "nothing"), cmp.Or(string(change.New), "nothing"))
			}
		}
	}
	return nil
}

// sameScalar reports whether a and b are two spellings of one number or string, such as 1.50 and 1.5.
func sameScalar(a, b jsontext.Value) bool {
	if a.Kind() == '"' && b.Kind() == '"' {
		var x, y string
		return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && x == y
	}
	x, okX := new(big.Rat).SetString(string(a))
	y, okY := new(big.Rat).SetString(string(b))
	return okX && okY && x.Cmp(y) == 0
}

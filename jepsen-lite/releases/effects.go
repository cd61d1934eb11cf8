package main

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/jepsen-lite/releases/bank"
)

type object = map[string]any

// effects is the scenario that changes a projection, a consumer group and a workflow at random, and observes what each release does to
// rows and workers. A plan must count every effect. By every route, a release must ask for consent exactly if its effects need it.
type effects struct {
	*journal
	ledger ledger
	group  mailer
	flow   flow
}

func (e *effects) begin(context.Context)         {}
func (e *effects) deleteHistory(context.Context) {}
func (e *effects) stop(context.Context)          {}

func (e *effects) play(ctx context.Context) {
	if e.version < event.ClusterVersionEditions {
		return
	}
	e.openLedger(ctx)
	e.openWork(ctx)
	correctsAfter := e.random.IntN(e.releases)
	for i := range e.releases {
		steps := []func(context.Context){e.editLedger, e.editLedger, e.editLedger, e.editGroup, e.editFlow}
		if i == correctsAfter {
			steps = append(steps, e.correctUpcast)
		}
		for _, step := range steps {
			if e.failed() {
				return
			}
			step(ctx)
		}
	}
}

// plannedStep is the part of a step in the output of 'cairn apply' that predicts effects.
type plannedStep struct {
	Name string
	Rows api.RowComparison
	Work api.GroupComparison
}

// applyFolder releases files, and returns the step that its plan had for the named definition.
func (e *effects) applyFolder(ctx context.Context, files bank.Files, name string, consents bool) (plannedStep, error) {
	args := []string{"-o", "json", "apply", "--yes", "-f", "."}
	if consents {
		args = append(args, "--accept", name)
	}
	folder := e.write(files)
	output, err := e.subject.cli(ctx, folder, args...)
	e.tracef("in %s: cairn %s ended with error %v and this output:\n%s", filepath.Base(folder), strings.Join(args, " "), err, output)
	if err != nil {
		return plannedStep{}, err
	}
	var plan struct{ Steps []plannedStep }
	if err := json.Unmarshal([]byte(output), &plan); err != nil {
		return plannedStep{}, fmt.Errorf("read the plan: %w", err)
	}
	i := slices.IndexFunc(plan.Steps, func(s plannedStep) bool { return s.Name == name })
	if i < 0 {
		return plannedStep{}, fmt.Errorf("the plan has no step for %s", name)
	}
	return plan.Steps[i], nil
}

// withEdition adds the edition to a folder.
func withEdition(files bank.Files) bank.Files {
	files["cairn.yaml"] = object{"edition": event.Edition2027}
	return files
}

// insist makes a release, and repeats it with consent if its refusal names the flag for that. The refusal must not change the
// result of observe. insist reports whether consent was needed.
func (e *effects) insist(flag string, observe func() string, release func(consents bool) error) (asked bool) {
	before := observe()
	err := release(false)
	if err == nil || !strings.Contains(err.Error(), flag) {
		e.must("make a release that may only ask for "+flag, err)
		return false
	}
	e.expect("the state after a refusal", observe(), before)
	e.must("repeat the release with "+flag, release(true))
	return true
}

// expectConsent compares the behaviour of a route with the effects that its release has had.
func (e *effects) expectConsent(route string, asked, isNeeded bool) {
	e.expect(route+" asks for consent", fmt.Sprint(asked), fmt.Sprint(isNeeded))
	e.report.count(fmt.Sprintf("effects by %s, consent needed: %t", route, isNeeded))
}

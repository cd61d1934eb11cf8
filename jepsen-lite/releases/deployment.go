package main

import (
	"context"
	"slices"

	"cairn/internal/parallel"
	"cairn/jepsen-lite/releases/app"
	"cairn/jepsen-lite/releases/bank"
)

// deployment is one version of the code in one language.
type deployment struct {
	app.Deployment
	app        app.App
	mismatched []bank.Kind // see bank.Definitions.MismatchedCode
}

func (d *deployment) do(ctx context.Context, c app.Command) string {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return d.app.Do(ctx, &d.Deployment, c)
}

// deploy adds code in the given languages, of which one also runs the workers.
func (s *script) deploy(ctx context.Context, c *cluster, code bank.Code, mismatched []bank.Kind, languages ...string) {
	if s.failed() {
		return
	}
	name := s.fresh("code")
	if mismatched != nil {
		name += "-mismatched"
	}
	var added []*deployment
	for _, language := range languages {
		added = append(added, &deployment{app.Deployment{ID: name + "/" + language, Nodes: c.urls, Code: code}, s.apps[language], mismatched})
	}
	s.deployments = append(s.deployments, added...)
	s.tracef("deploy %s to the %s: %+v", name, c.name, code)
	worker := bank.Pick(s.random, added...)
	s.judge("start the workers of "+worker.ID, worker.do(ctx, app.Command{Op: app.Work}), app.OK)
}

// deployLatest adds code for the active definitions. All earlier code keeps running.
func (s *script) deployLatest(ctx context.Context) {
	s.deploy(ctx, s.subject, s.definitions.Code(), nil, app.Languages...)
	code, kinds := s.definitions.MismatchedCode(s.random)
	if kinds != nil && !s.isBeforeUpgrade() {
		s.deploy(ctx, s.subject, code, kinds, bank.Pick(s.random, app.Languages...))
	}
}

// retireMismatched stops the code that has no pin to protect it from the conversions in next.
func (s *script) retireMismatched(ctx context.Context, next *bank.Definitions) {
	isSafe := func(d *deployment) bool { return !slices.ContainsFunc(d.mismatched, next.Converts) }
	s.retire(ctx, slices.DeleteFunc(slices.Clone(s.deployments), isSafe)...)
}

func (s *script) retire(ctx context.Context, retired ...*deployment) {
	results := parallel.Map(retired, func(d *deployment) string { return d.do(ctx, app.Command{Op: app.Retire}) })
	for i, d := range retired {
		s.judge("stop "+d.ID, results[i], app.OK)
	}
	s.deployments = slices.DeleteFunc(slices.Clone(s.deployments), func(d *deployment) bool { return slices.Contains(retired, d) })
}

// route chooses the deployment of the subject that receives a command. Mismatched code gets half of the decisions.
func (s *script) route(c app.Command) *deployment {
	var regular, mismatched []*deployment
	for _, d := range s.deployments[1:] {
		switch {
		case s.isBeforeUpgrade() && d.PinsRename(c.Kind):
			// Release 0.7 does not receive such a pin with an append, and takes the event for the latest version.
		case d.mismatched == nil:
			regular = append(regular, d)
		case c.Op == app.Refund:
			mismatched = append(mismatched, d)
		}
	}
	if mismatched != nil && s.jitter.IntN(2) == 0 {
		return bank.Pick(s.jitter, mismatched...)
	}
	return bank.Pick(s.jitter, regular...)
}

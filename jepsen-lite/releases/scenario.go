package main

import "context"

// scenario is one application with its checks, for one seed. A batch calls the methods in this order. They record
// violations in the scenario's journal.
type scenario interface {
	// begin releases the first version. In an upgrade, the nodes still run the older release.
	begin(ctx context.Context)
	// deleteHistory makes the deletions that are wiped before play is called.
	deleteHistory(ctx context.Context)
	// play makes the releases, and checks their results.
	play(ctx context.Context)
	// stop stops the application's code. It is called even if the batch fails.
	stop(ctx context.Context)
}

// These are the values of the flag -scenarios.
const (
	scenarioSchemas   = "schemas"
	scenarioRollbacks = "rollbacks"
	scenarioWorkflows = "workflows"
	scenarioEffects   = "effects"
)

// addSeed adds the selected scenarios for one seed.
func (b *batch) addSeed(seed int) {
	if b.runs(scenarioSchemas) {
		b.scripts = append(b.scripts, newScript(b, seed, false /* relic */))
		if b.upgradeFrom != "" && seed%2 == 0 {
			b.scripts = append(b.scripts, newScript(b, seed, true /* relic */))
		}
	}
	if b.runs(scenarioRollbacks) {
		b.modelled = append(b.modelled, newRollbacks(b, seed))
	}
	if b.runs(scenarioWorkflows) {
		b.modelled = append(b.modelled, newWorkflows(b, seed))
	}
	if b.runs(scenarioEffects) {
		b.modelled = append(b.modelled, &effects{journal: b.newJournal("plan", seed, 6)})
	}
	if b.largeLog && seed == b.seed {
		b.modelled = append(b.modelled, largeLog{b.newJournal("large", seed, 5)})
	}
}

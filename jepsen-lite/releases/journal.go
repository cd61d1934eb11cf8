package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cairn/jepsen-lite/releases/app"
	"cairn/jepsen-lite/releases/bank"
)

// journal holds what all scenarios keep for one seed: its names, its trace and its first violation, after which the
// scenario skips all further commands. One goroutine at a time owns it.
type journal struct {
	*batch
	seed   int
	prefix string     // starts every name, so that scenarios and seeds can share a cluster
	random *rand.Rand // determines the history, the commands and the releases
	serial int        // the last number used in a name

	released  []string // summaries of the releases so far
	releasing bool     // the CLI is running
	trace     bytes.Buffer
	violation string
}

// newJournal adds a journal to the batch. Each scenario passes its own sequence, to get independent random numbers.
func (b *batch) newJournal(name string, seed int, sequence uint64) *journal {
	j := &journal{batch: b, seed: seed, prefix: fmt.Sprint(name, seed, "_"), random: rand.New(rand.NewPCG(uint64(seed), sequence))}
	b.journals = append(b.journals, j)
	return j
}

func (j *journal) oneIn(n int) bool { return j.random.IntN(n) == 0 }

// fresh returns a name that the scenario has not used yet.
func (j *journal) fresh(base string) string {
	j.serial++
	return fmt.Sprint(j.prefix, base, j.serial)
}

func (j *journal) tracef(format string, args ...any) {
	fmt.Fprintf(&j.trace, "%s %s\n", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

func (j *journal) failed() bool { return j.violation != "" }

func (j *journal) failf(format string, args ...any) {
	if j.failed() {
		return
	}
	when := "after"
	if j.releasing {
		when = "during the last of"
	}
	j.violation = fmt.Sprintf("%s\n    %s these releases: %s", fmt.Sprintf(format, args...), when, strings.Join(j.released, "; "))
	j.tracef("VIOLATION: %s", j.violation)
}

func (j *journal) must(what string, err error) {
	if err != nil {
		j.failf("%s: %v", what, err)
	}
}

// expect reports a violation unless a result is one of the allowed ones.
func (j *journal) expect(what, got string, allowed ...string) {
	j.tracef("%s: %s", what, got)
	j.report.count("results compared")
	if !slices.Contains(allowed, got) {
		j.failf("%s\n    got  %s\n    want %s", what, got, strings.Join(allowed, ", or "))
	}
}

// announce records the start of a release.
func (j *journal) announce(format string, args ...any) {
	summary := fmt.Sprintf(format, args...)
	j.released = append(j.released, summary)
	j.tracef("release: %s", summary)
}

// write creates a folder with definitions, and returns its path.
func (j *journal) write(files bank.Files) string {
	folder := filepath.Join(j.evidence, j.fresh("definitions"))
	j.must("write the definitions", files.Write(folder))
	return folder
}

// cli runs the CLI against the subject, and traces its output.
func (j *journal) cli(ctx context.Context, folder string, args ...string) error {
	output, err := j.subject.cli(ctx, folder, append([]string{"-o", "text"}, args...)...)
	j.tracef("in %s: cairn %s ended with error %v and this output:\n%s", filepath.Base(folder), strings.Join(args, " "), err, output)
	return err
}

// newDeployment returns code in a random language, which connects to the subject.
func (j *journal) newDeployment(name string, code bank.Code) *deployment {
	language := bank.Pick(j.random, app.Languages...)
	return &deployment{Deployment: app.Deployment{ID: j.fresh(name) + "/" + language, Nodes: j.subject.urls, Code: code}, app: j.apps[language]}
}

// shutDown stops a deployment.
func (j *journal) shutDown(ctx context.Context, d *deployment) {
	j.expect("stop "+d.ID, d.do(ctx, app.Command{Op: app.Retire}), app.OK)
}

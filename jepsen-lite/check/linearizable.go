package check

import (
	"cmp"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
	"golang.org/x/sync/errgroup"

	"cairn/jepsen-lite/history"
)

var linearizable = checker{
	"linearizable",
	"Porcupine finds an order of the appends and linearizable reads of each stream that explains all responses. Each operation happened between its start and its end.",
	checkLinearizable,
}

const (
	defaultTimeout = time.Minute
	explainTime    = 5 * time.Second // time limit for explaining a violation
)

func checkLinearizable(v *evidence, o Options, verdict *Verdict) {
	parts := v.partitions()
	results := checkPartitions(parts, o.Timeout)
	var ops, largest, unknown int
	for i, p := range parts {
		ops += len(p.ops)
		largest = max(largest, len(p.ops))
		switch results[i] {
		case porcupine.Unknown:
			unknown++
		case porcupine.Illegal:
			// An explanation takes time, so only the first problems get one.
			if verdict.Counts["problems"] < maxProblems {
				verdict.problem("%s", explain(&p))
			} else {
				verdict.problem("stream %q", p.stream)
			}
		}
	}
	if unknown > 0 {
		verdict.undecided("time ran out with %d of %s undecided", unknown, count(len(parts), "partition"))
	}
	verdict.Counts["partitions"] = int64(len(parts))
	verdict.Counts["largest"] = int64(largest)
	verdict.Detail = fmt.Sprintf("%s in %s, the largest of %s", count(ops, "operation"), count(len(parts), "partition"), comma(largest))
}

// checkPartitions checks the partitions concurrently with Porcupine. Those not finished within timeout are Unknown.
func checkPartitions(parts []partition, timeout time.Duration) []porcupine.CheckResult {
	if timeout <= 0 {
		timeout = defaultTimeout
	}
	deadline := time.Now().Add(timeout)
	results := make([]porcupine.CheckResult, len(parts))
	var searches errgroup.Group
	searches.SetLimit(runtime.GOMAXPROCS(0))
	for i, p := range parts {
		searches.Go(func() error {
			results[i] = porcupine.Unknown
			if left := time.Until(deadline); left > 0 {
				results[i] = porcupine.CheckOperationsTimeout(model(p.from), p.ops, left)
			}
			return nil
		})
	}
	_ = searches.Wait() // no search returns an error
	return results
}

// explain names the operation at which the longest attempt to order a partition failed.
func explain(p *partition) string {
	result, info := porcupine.CheckOperationsVerbose(model(p.from), p.ops, explainTime)
	if result != porcupine.Illegal {
		return fmt.Sprintf("stream %q: its operations are not linearizable", p.stream)
	}
	var longest []porcupine.Operation
	for _, attempt := range slices.Concat(info.PartialLinearizationsOperations()...) {
		if len(attempt) > len(longest) {
			longest = attempt
		}
	}

	version := p.from
	done := map[*step]bool{}
	for _, op := range longest {
		s := op.Input.(*step)
		_, version = s.apply(version)
		done[s] = true
	}
	pending := slices.DeleteFunc(slices.Clone(p.ops), func(op porcupine.Operation) bool { return done[op.Input.(*step)] })
	slices.SortStableFunc(pending, func(a, b porcupine.Operation) int { return cmp.Compare(a.Return, b.Return) })
	var names []string
	for _, op := range pending[:min(len(pending), 3)] {
		names = append(names, fmt.Sprintf("%s, %s", op.Input.(*step), opName(op.Input.(*step).op)))
	}
	return fmt.Sprintf("stream %q: after %d of %s, at %s, none of these pending operations can be linearized next: %s",
		p.stream, len(longest), count(len(p.ops), "operation"), describe(version), strings.Join(names, "; "))
}

// Timeline writes Porcupine's HTML visualization of the first partition that is not linearizable, or else of the
// largest one. It writes nothing if there are no partitions.
func Timeline(h *history.History, o Options, w io.Writer) error {
	parts := newEvidence(h).partitions()
	if len(parts) == 0 {
		return nil
	}
	chosen := 0
	for i, result := range checkPartitions(parts, o.Timeout) {
		if result == porcupine.Illegal {
			chosen = i
			break
		}
		if len(parts[i].ops) > len(parts[chosen].ops) {
			chosen = i
		}
	}
	p := parts[chosen]
	drawable(p.ops)
	_, info := porcupine.CheckOperationsVerbose(model(p.from), p.ops, explainTime)
	if err := porcupine.Visualize(model(p.from), info, w); err != nil {
		return fmt.Errorf("timeline of stream %q: %w", p.stream, err)
	}
	return nil
}

// drawable gives each client a row: 0, 1, 2, … An operation of unknown outcome gets its own row,
// because its client continued meanwhile.
func drawable(ops []porcupine.Operation) {
	rows := map[int]int{}
	for i := range ops {
		if s := ops[i].Input.(*step); s.op.Outcome == history.Unknown || s.kind == ends {
			ops[i].ClientId = -1 - i
		}
		client := ops[i].ClientId
		if _, ok := rows[client]; !ok {
			rows[client] = len(rows)
		}
		ops[i].ClientId = rows[client]
	}
}

package releases_test

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/httpapi/apitest"
	"cairn/internal/testutil/sample"
)

const accountPath = "/v1/projections/account"

// submission is an accepted definition of the projection account.
type submission struct {
	definition, key string
	generation      uint64
}

// submit returns false if the node refuses the definition.
func (b bank) submit(definition, key string) (submission, bool) {
	b.t.Helper()
	answer := b.Do("PUT", accountPath, definition, apitest.IsJSON, "Idempotency-Key: "+key)
	var defined client.Defined
	if err := json.Unmarshal([]byte(answer.Body), &defined); err != nil {
		b.t.Fatalf("decode %s: %v", answer.Body, err)
	}
	return submission{definition, key, defined.Generation}, defined.Generation > 0
}

// Applications submit definitions while another team's schemas are built, activated and abandoned. However late an application begins to
// wait, the wait must succeed if its definition has been live ever since, and it must fail if that is not live.
func TestWaitLive_RandomHistories(t *testing.T) {
	definitions := []string{account, account, strings.Replace(account, "state.sum >=", "state.sum + 1 >=", 1)}
	seed := sample.Seed(t)
	for history := range sample.Size(25, 200) {
		withBank(t, func(t *testing.T, b bank) {
			rng := rand.New(rand.NewPCG(seed, uint64(history)))
			application := b.client()
			defer application.Close()
			b.define("account", account)
			b.Store.Paused.Store(true)
			catalog := b.Store.Machine.Catalog
			isLive := func(definition string) bool {
				live, _ := catalog().Find("account")
				return strings.Contains(string(live.Definition().Canonical()), "state.sum + 1") == (definition != account)
			}

			var all []submission
			for step := range 10 {
				pending, _, _ := catalog().Pending()
				switch choice := rng.IntN(6); {
				case choice < 2:
					if s, ok := b.submit(definitions[rng.IntN(len(definitions))], fmt.Sprint("key-", step)); ok {
						all = append(all, s)
					}
				case choice == 2:
					b.finish()
					b.Store.Paused.Store(true)
				case pending == nil:
					b.stageSingle(fmt.Sprint("/v1/types/Deposited/schemas/", catalog().Types().Newest("Deposited")+1), doubled)
				case choice == 3: // the leader starts the rebuild for the schema
					b.apply(rows.RedefineCommand(b.Store.Machine, catalog().Newest("account")))
				default:
					b.apply(rows.AbandonCommand(pending.ID, "a test"))
				}
			}
			for _, s := range all { // nothing is activated yet, so a successor may still be building
				successor, err := rows.Successor(b.Store.Machine, catalog(), "account", s.generation)
				if _, isRepeated := b.submit(s.definition, s.key); err != nil || isRepeated != (successor != nil) {
					t.Errorf("history %d: the repeat of generation %d succeeds: %t, want %t (error: %v)", history, s.generation, isRepeated, successor != nil, err)
				}
			}
			b.finish()

			live, _ := catalog().Find("account")
			for _, s := range all {
				err := application.WaitLive(t.Context(), "account", s.generation, nil)
				_, isRepeated := b.submit(s.definition, s.key)
				mustSucceed := isLive(s.definition) && s.generation >= live.Defined
				if mustSucceed && (err != nil || !isRepeated) || !isLive(s.definition) && (err == nil || isRepeated) {
					t.Errorf("history %d: the wait for generation %d ends with %v, and its repeat succeeds: %t; want success: %t",
						history, s.generation, err, isRepeated, mustSucceed)
				}
			}
		})
	}
}

// Another team's upcast leaves an event without a key, so the leader will abandon it. Until then, it blocks only new definitions.
func TestWaitLive_RebuildBlockedByOtherSchema(t *testing.T) {
	const dropsZero = `{"schema":{},"unnamed":1,"upcast":"data.amount == 0 ? {} : {'amount': data.amount * 2}",
		"examples":[{"old":{"amount":5},"new":{"amount":10}}]}`
	byAmount := `{"key":"string(event.data.amount)",` + account[1:]
	for definition, want := range map[string]bool{byAmount: true, strings.Replace(byAmount, "state.sum >=", "state.sum + 1 >=", 1): false} {
		withBank(t, func(t *testing.T, b bank) {
			b.define("account", byAmount)
			b.stageSingle(secondDeposit, dropsZero)
			s, _ := b.submit(definition, "again")
			b.append("Deposited", 0).Check(t, 201)
			time.Sleep(time.Second) // virtual time
			b.Get(accountPath).Check(t, 200, `"blocked"`)

			application := b.client()
			defer application.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := application.WaitLive(ctx, "account", s.generation, nil); (err == nil) != want || ctx.Err() != nil {
				t.Errorf("the wait ends with %v, want success: %t", err, want)
			}
		})
	}
}

// A reverting definition is discarded with a schema, and the live generation stands for it. So does a later rebuild of that.
func TestRepeat_DiscardedRevertDuringRebuild(t *testing.T) {
	withBank(t, func(t *testing.T, b bank) {
		b.define("account", account)
		b.stageSingle(secondDeposit, doubled)
		b.define("account", sharing(account))
		reverted, _ := b.submit(account, "revert")
		b.apply(rows.AbandonCommand(b.Store.Machine.Catalog().Staged().ID, "a test"))
		b.stageSingle(secondDeposit, doubled)
		b.define("account", account)
		if repeated, _ := b.submit(account, "revert"); repeated != reverted {
			t.Errorf("the repeat gets generation %d, want %d", repeated.generation, reverted.generation)
		}
	})
}

// doubled is an upcast that may follow itself.
const doubled = `{"schema":{},"unnamed":1,"upcast":"{'amount': data.amount * 2}","examples":[{"old":{"amount":5},"new":{"amount":10}}]}`

// The live definition does not end the wait for a build that is still running, or for anything that it does not stand for.
func TestStatus_AwaitedIsNotLive(t *testing.T) {
	for name, awaited := range map[string]func(b bank) uint64{
		"running rebuild": func(b bank) uint64 {
			b.stageSingle(secondDeposit, inverted)
			s, _ := b.submit(account, "again")
			return s.generation
		},
		"replaced generation": func(b bank) uint64 {
			first := b.Store.Machine.Catalog().Newest("account").ID
			b.define("account", sharing(account))
			b.define("account", account)
			return first
		},
		"dropped upgrade of the engine": func(b bank) uint64 {
			b.apply(event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionNewest}))
			b.stageSingle(secondDeposit, inverted)
			s, _ := b.submit(account, "again")
			b.apply(rows.AbandonCommand(b.Store.Machine.Catalog().Staged().ID, "a test"))
			return s.generation
		},
		"other projection": func(b bank) uint64 {
			b.define("other", account)
			return b.Store.Machine.Catalog().Newest("other").ID
		},
		"other event": func(b bank) uint64 { return b.Store.Last() },
		"future":      func(b bank) uint64 { return b.Store.Last() + 1 },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				version := uint32(event.ClusterVersionNewest)
				if strings.Contains(name, "engine") {
					version = event.ClusterVersionNulls - 1
				}
				b := bank{apitest.ServeInBubble(t, apitest.NewNodeAt(version)), t}
				b.Registers(t, "Deposited", euros)
				b.define("account", account)
				generation := awaited(b)
				answer := b.Get(accountPath, fmt.Sprint("Cairn-Awaited: ", generation))
				answer.Check(t, 200)
				var status client.Projection
				err := json.Unmarshal([]byte(answer.Body), &status)
				if err != nil || generation == 0 || status.Awaited != nil && *status.Awaited {
					t.Errorf("the status for generation %d is %s (error: %v), want a live build that does not stand for it", generation, answer.Body, err)
				}
				b.Get(accountPath, "Cairn-Awaited: soon").Check(t, 400, "Cairn-Awaited")
			})
		})
	}
}

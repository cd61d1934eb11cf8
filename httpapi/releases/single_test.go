package releases_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm/fold"
	"cairn/httpapi/apitest"
)

const (
	secondDeposit = "/v1/types/Deposited/schemas/2"
	// inverted fails for an amount of 0.
	inverted = `{"schema":{},"unnamed":1,"upcast":"{'amount': data.amount, 'share': 100 / data.amount}",
		"examples":[{"old":{"amount":5},"new":{"amount":5,"share":20}}]}`
)

// sharing returns a definition whose rule for deposits also fails for an amount of 0.
func sharing(definition string) string {
	return strings.Replace(definition, "+ event.data.amount", "+ event.data.amount, 'share': 100 / event.data.amount", 1)
}

func (b bank) client() *client.Client {
	b.t.Helper()
	c, err := client.New(client.Config{Nodes: []string{b.URL}, Fixed: true, Transport: b.HTTP1.Transport})
	if err != nil {
		b.t.Fatal(err)
	}
	return c
}

// stageSingle registers a schema that stays pending until finish, and returns the path of its release.
func (b bank) stageSingle(path, schema string, headers ...string) string {
	b.t.Helper()
	b.Store.Paused.Store(true)
	id := b.Store.Last() + 1
	b.Do("PUT", path, schema, append(headers, apitest.IsJSON)...).Check(b.t, 202, fmt.Sprint(`"release":`, id))
	return fmt.Sprint("/v1/releases/", id)
}

func (b bank) apply(c event.Command, err error) event.Outcome {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
	outcomes, err := b.Store.Apply(b.Store.Now(), c)
	if err != nil {
		b.t.Fatal(err)
	}
	return outcomes[0]
}

// An event that is appended during the build stands for one that the sample of a large log misses.
func TestSingleSchema_ChecksWholeLog(t *testing.T) {
	wholeCents := strings.Replace(scaled, `"schema":{}`, `"schema":{"properties":{"amount":{"type":"integer"}}}`, 1)
	for name, c := range map[string]struct{ definition, query, schema, amount, want string }{
		"guarded row":   {account, "", inverted, "0", "would stop a row"},
		"harmless":      {account, "", inverted, "1", `"live"`},
		"consent":       {account, "?stop_rows=true", inverted, "0", `"live"`},
		"unguarded row": {deposits, "", inverted, "0", `"live"`},
		"invalid data":  {`{"match":{"types":["Other"]}}`, "", wholeCents, "1.005", "violates the new schema"},
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, func(t *testing.T, b bank) {
				b.define("rows", c.definition)
				path := b.stageSingle(secondDeposit+c.query, c.schema)
				b.append("Deposited", c.amount).Check(t, 201)
				b.finish()
				b.Get(path).Check(t, 200, c.want)
			})
		})
	}
}

func TestSingleSchema_SeveralInstances(t *testing.T) {
	for amount, want := range []error{client.ErrReleaseAbandoned, nil} {
		withBank(t, func(t *testing.T, b bank) {
			b.define("account", account)
			b.Store.Paused.Store(true)
			c := b.client()
			defer c.Close()
			results := make(chan error, 3)
			for range cap(results) {
				go func() {
					_, err := c.RegisterSchema(t.Context(), "Deposited", 2, []byte(inverted))
					results <- err
				}()
			}
			time.Sleep(2 * time.Second) // virtual time, after which the clients poll
			b.put("/v1/types/Deposited/schemas/1", euros).Check(t, 200)
			b.define("account", account)
			b.define("shares", strings.Replace(deposits, "amount", "share", 1))
			b.append("Deposited", amount).Check(t, 201)
			b.finish()

			for range cap(results) {
				if got := <-results; !errors.Is(got, want) || got != nil && !strings.Contains(got.Error(), "would stop a row") {
					t.Errorf("RegisterSchema: got %v, want %v and its reason", got, want)
				}
			}
			if exists := b.Store.Machine.Catalog().Newest("shares") != nil; exists != (want == nil) {
				t.Errorf("the projection for the new version exists = %t, want %t", exists, !exists)
			}
			b.append("Deposited", 1).Check(t, 201)
		})
	}
}

func TestSingleSchema_ProtectsOtherTeams(t *testing.T) {
	for _, c := range []struct{ definition, query, want string }{
		{deposits, "", "abandoned"},
		{deposits, "?stop_rows=true", "live"},
		{account, "?stop_rows=true", "abandoned"},
	} {
		withBank(t, func(t *testing.T, b bank) {
			b.define("foreign", c.definition)
			team := b.Token(t, "team", event.Rights{Define: []string{"Deposited"}, Read: []string{"*"}, Append: []string{"*"}})
			b.Require()
			path := b.stageSingle(secondDeposit+c.query, inverted, team)
			b.Post("/v1/streams/account-1/events", `{"type":"Deposited","data":{"amount":0}}`, team).Check(t, 201)
			b.finish()
			b.Get(path, team).Check(t, 200, c.want)
		})
	}
}

func TestRedefinition_ComparesStoppedRows(t *testing.T) {
	withBank(t, func(t *testing.T, b bank) {
		b.define("account", account)
		b.define("deposits", deposits)
		b.append("Deposited", 0).Check(t, 201)
		b.put("/v1/projections/account", sharing(account)).Check(t, 422, "would stop a row")
		b.Post("/v1/releases", releaseOf(step("projection", "account", sharing(account)))).Check(t, 202, "would stop a row")
		b.put("/v1/projections/account", account).Check(t, 200, `"live"`)
		b.append("Deposited", 1).Check(t, 201)

		b.put("/v1/projections/deposits", sharing(deposits)).Check(t, 202, `"live"`)
		b.put("/v1/projections/account?force=true", sharing(account)).Check(t, 202, `"live"`)
		alsoStopped := strings.Replace(sharing(account), "100", "200", 1)
		b.put("/v1/projections/account", alsoStopped).Check(t, 202, `"live"`)
	})
}

func TestRedefinition_ManyEarlierFailures(t *testing.T) {
	withBank(t, func(t *testing.T, b bank) {
		for i := range fold.MaxFailures {
			b.Store.AddEvents(event.Event{Stream: fmt.Sprint("account-x", i), Type: "Deposited", Schema: 1, Data: []byte(`{"amount":"text"}`)})
		}
		b.define("account", account)
		b.append("Deposited", 0).Check(t, 201)
		b.put("/v1/projections/account", sharing(account)).Check(t, 422, "would stop a row")
	})
}

func TestRedefinition_AppendAfterLastCheck(t *testing.T) {
	for amount, want := range []error{client.ErrReleaseAbandoned, nil} {
		withBank(t, func(t *testing.T, b bank) {
			b.define("account", account)
			b.Store.Paused.Store(true)
			b.define("account", sharing(account))
			m := b.Store.Machine
			g := m.Catalog().Newest("account")
			check, err := new(rows.BuildChecks).Check(t.Context(), m, m.Catalog(), g)
			if check.Fault != "" || err != nil {
				t.Fatalf("check: got %q, %v; want no fault", check.Fault, err)
			}
			b.append("Deposited", amount).Check(t, 201)
			if got := b.apply(check.LiveCommand(g, b.Store.Last())); got.OK() != (want == nil) {
				t.Errorf("activation after a deposit of %d: got %+v, want accepted = %t", amount, got, want == nil)
			}
			b.finish()

			// A waiting client must not take a rebuild of the old definition for its own.
			b.put("/v1/types/Withdrawn/schemas/2", inverted).Check(t, 201)
			c := b.client()
			defer c.Close()
			if got := c.WaitLive(t.Context(), "account", g.ID, nil); !errors.Is(got, want) {
				t.Errorf("WaitLive after a deposit of %d: got %v, want %v", amount, got, want)
			}
		})
	}
}

func TestSchema_Narrows(t *testing.T) {
	for _, restriction := range []string{`{"enum":[5,100]}`, `{"exclusiveMinimum":0}`, `{"anyOf":[{"minimum":1},{"type":"null"}]}`} {
		schema := `"schema":{"properties":{"amount":` + restriction + `}}`
		narrower := `{` + schema + `,"upcast":"data","examples":[{"old":{"amount":5},"new":{"amount":5}}]}`
		for _, isSingle := range []bool{true, false} {
			withBank(t, func(t *testing.T, b bank) {
				b.append("Deposited", 0).Check(t, 201)
				b.Post("/v1/append", `{"events":[{"stream":"a-1","type":"Deposited","data":{"amount":-1}}],"at":"2090-01-01T00:00:00Z"}`).Check(t, 202)
				if isSingle {
					b.put(secondDeposit, narrower).Check(t, 201)
				} else {
					b.Post("/v1/releases", releaseOf(second("Deposited", narrower))).Check(t, 202, `"live"`)
				}
				b.append("Deposited", 0).Check(t, 422, "schema-violation")

				// Later versions may keep the restriction, but must still convert the older events.
				third := strings.NewReplacer(`"number":2`, `"number":3`, `"schema":{}`, schema).Replace(releaseOf(second("Deposited", inverted)))
				b.expectRefused(third, 422, "cannot be converted")
				b.Post("/v1/releases", strings.Replace(third, "100 / data.amount", "20", 1)).Check(t, 202, `"live"`)
			})
		}
	}
}

func TestSchema_CorrectsUpcast(t *testing.T) {
	const path = "/v1/types/Deposited/schemas/3"
	const corrected = `{"schema":{},"upcast":"data","from":{"1":"{'amount': data.amount * 10}"},
		"examples":[{"old":{"amount":5},"new":{"amount":5}},{"schema":1,"old":{"amount":5},"new":{"amount":50}}]}`
	withBank(t, func(t *testing.T, b bank) {
		b.put(secondDeposit, scaled).Check(t, 201)
		b.define("account", account)
		b.append("Withdrawn", 1).Check(t, 201)
		otherUnit := strings.NewReplacer(`"data"`, `"{'amount': data.amount * 2}"`, `"new":{"amount":5}`, `"new":{"amount":10}`)
		b.put(path, otherUnit.Replace(corrected)).Check(t, 422, "would decide differently")
		b.put(path, strings.Replace(corrected, "data.amount * 10", "4750 / (100 - data.amount)", 1)).Check(t, 422, "would stop rows")
		b.put(path, corrected).Check(t, 201)
		b.Get("/v1/projections/account/rows/account-1").Check(t, 200, `{"sum":999}`)
	})
}

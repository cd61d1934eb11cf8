package releases_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"cairn/client"
	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/httpapi/apitest"
)

const (
	euros   = `{"schema":{"required":["amount"]}}`
	scaled  = `{"schema":{},"unnamed":1,"upcast":"{'amount': data.amount * 100}","examples":[{"old":{"amount":5},"new":{"amount":500}}]}`
	moved   = `{"schema":{},"unnamed":1,"upcast":"{'cents': data.amount * 100}","examples":[{"old":{"amount":5},"new":{"cents":500}}]}`
	renamed = `{"schema":{},"unnamed":1,"renamed":"Debited","upcast":"data","examples":[{"old":{"amount":5},"new":{"amount":5}}]}`

	account = `{"match":{"category":"account"},"init":{"sum":0},
		"when":{"Deposited":"{'sum': state.sum + event.data.amount}","Withdrawn":"{'sum': state.sum - event.data.amount}"},
		"guards":{"Withdrawn":[{"rule":"state.sum >= event.data.amount"}]}}`
	deposits = `{"key":"'all'","init":{"sum":0},"when":{"Deposited":"{'sum': state.sum + event.data.amount}"}}`
)

// newAccount is account for the schemas moved and renamed.
var newAccount = strings.NewReplacer("+ event.data.amount", "+ event.data.cents / 100", "Withdrawn", "Debited").Replace(account)

func second(typ, definition string) string {
	return fmt.Sprintf(`{"kind":"schema","name":%q,"number":2,"definition":%s}`, typ, definition)
}

func releaseOf(steps ...string) string {
	return `{"atomic":true,"steps":[` + strings.Join(steps, ",") + `]}`
}

var wholeRelease = releaseOf(second("Deposited", moved), second("Withdrawn", renamed), step("projection", "account", newAccount))

// bank is a node in virtual time, with the first schemas of two types and a deposit of 100.
type bank struct {
	*apitest.Server
	t *testing.T
}

func withBank(t *testing.T, test func(t *testing.T, b bank)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := bank{apitest.ServeInBubble(t, apitest.NewNode()), t}
		b.Registers(t, "Deposited", euros)
		b.Registers(t, "Withdrawn", euros)
		b.append("Deposited", 100).Check(t, 201)
		test(t, b)
	})
}

func (b bank) append(typ string, amount any) apitest.Answer {
	return b.Post("/v1/streams/account-1/events", fmt.Sprintf(`{"type":%q,"data":{"amount":%v}}`, typ, amount))
}

func (b bank) put(path, body string) apitest.Answer { return b.Do("PUT", path, body, apitest.IsJSON) }

func (b bank) define(name, definition string) {
	b.t.Helper()
	b.put("/v1/projections/"+name, definition).Check(b.t, 202)
}

// stage submits a release that stays pending until finish, and returns its path.
func (b bank) stage(release string, headers ...string) string {
	b.t.Helper()
	b.Store.Paused.Store(true)
	answer := b.Post("/v1/releases", release, headers...)
	answer.Check(b.t, 202, "building")
	var status api.ReleaseStatus
	if err := json.Unmarshal([]byte(answer.Body), &status); err != nil {
		b.t.Fatal(err)
	}
	return fmt.Sprint("/v1/releases/", status.ID)
}

func (b bank) finish() {
	b.Store.Paused.Store(false)
	b.Store.Enforce()
}

// expectRefused checks that the dry run and the release agree, and that nothing is written.
func (b bank) expectRefused(release string, status int, parts ...string) {
	b.t.Helper()
	before := b.Store.Last()
	b.Post("/v1/releases/try", release).Check(b.t, 200, append(parts, `"refusal"`)...)
	b.Post("/v1/releases", release).Check(b.t, status, parts...)
	if got := b.Store.Last(); got != before {
		b.t.Errorf("last position after a refused release = %d, want %d", got, before)
	}
}

func TestRelease_TakesEffectAtOnePosition(t *testing.T) {
	withBank(t, func(t *testing.T, b bank) {
		b.define("account", account)
		path := b.stage(wholeRelease)
		if again := b.stage(wholeRelease); again != path {
			t.Errorf("a retry staged %s, want %s", again, path)
		}
		b.append("Withdrawn", 30).Check(t, 201)
		b.append("Withdrawn", 71).Check(t, 409, "guard")
		b.append("Debited", 71).Check(t, 503, "not active yet")
		b.put("/v1/projections/account", `{}`).Check(t, 503, "belongs to release")
		b.Do("DELETE", "/v1/projections/account", "").Check(t, 503, "belongs to release")
		b.put("/v1/projections/deposits", strings.Replace(deposits, "amount", "cents", 1)).Check(t, 503, "reads data that release")
		b.put("/v1/types/Deposited/schemas/2", moved).Check(t, 503, "not active yet")
		b.Post("/v1/releases", releaseOf(step("schema", "Other", euros))).Check(t, 409, "release-pending")

		b.finish()
		position := b.Store.Last()
		b.Get(path).Check(t, 200, `"live"`, fmt.Sprint(`"position":`, position))
		b.Get("/v1/projections/account").Check(t, 200, fmt.Sprint(`"since":`, position), "Debited")
		if got := b.Store.Machine.Catalog().TypesChangedAfter(position - 1); len(got) != 3 {
			t.Errorf("types changed at the activation = %v, want Debited, Deposited and Withdrawn", got)
		}
		b.Get("/v1/projections/account/rows/account-1").Check(t, 200, `{"sum":70}`)
		b.append("Withdrawn", 71).Check(t, 409, "guard")
		b.append("Debited", 71).Check(t, 409, "guard")
		b.Post("/v1/releases", wholeRelease).Check(t, 200, `"live"`)
		b.Do("DELETE", path, "").Check(t, 400, "already active")
	})
}

func TestRelease_AbandonedChangesNothing(t *testing.T) {
	withBank(t, func(t *testing.T, b bank) {
		b.define("account", account)
		types := b.Get("/v1/types").Body
		b.Store.Paused.Store(true)
		b.define("account", strings.Replace(account, `"init"`, `"indexes":{"by_sum":["sum"]},"init"`, 1))
		path := b.stage(wholeRelease)
		b.define("count", `{"key":"'all'","init":{"n":0},"when":{"Deposited":"{'n': state.n + 1}"}}`)
		b.append("Withdrawn", 0).Check(t, 201)
		b.Do("DELETE", "/v1/streams/account-1?before=2", "").Check(t, 200)
		b.Do("DELETE", "/v1/releases/pending", "").Check(t, 204)
		b.Do("DELETE", path, "").Check(t, 204)

		b.finish()
		b.Get(path).Check(t, 200, "abandoned")
		b.Get("/v1/types").Check(t, 200, types)
		// Both builds that the release had taken over complete without it, and count the event that was deleted meanwhile.
		b.Get("/v1/projections/account/rows?index=by_sum").Check(t, 200, `{"sum":100}`)
		b.Get("/v1/projections/count/rows/all").Check(t, 200, `{"n":1}`)
		b.Post("/v1/releases", releaseOf(second("Deposited", scaled), second("Withdrawn", scaled))).Check(t, 202, `"live"`)
		b.Get("/v1/projections/account/rows/account-1").Check(t, 200, `{"sum":10000}`)
	})
}

// The dry run cannot see what clients write during the build.
func TestRelease_AbandonedForLaterFault(t *testing.T) {
	dividing := strings.Replace(newAccount, "event.data.cents / 100", "100 / event.data.cents", 1)
	for want, request := range map[string]string{
		"cannot be converted": `{"events":[{"stream":"other-1","type":"Deposited","data":{"amount":"secret"}}]}`,
		"pending timer":       `{"events":[{"stream":"other-1","type":"Deposited","data":{"amount":"secret"}}],"at":"2090-01-01T00:00:00Z"}`,
		"would stop a row":    `{"events":[{"stream":"account-secret","type":"Deposited","data":{"amount":0}}]}`,
	} {
		withBank(t, func(t *testing.T, b bank) {
			b.define("account", account)
			path := b.stage(releaseOf(second("Deposited", moved), second("Withdrawn", renamed), step("projection", "account", dividing)))
			if got := b.Post("/v1/append", request); got.Status >= 300 {
				t.Fatalf("append during the build: got %s, want success", got.Body)
			}
			b.finish()
			status := b.Get(path)
			status.Check(t, 200, "abandoned", want)
			if strings.Contains(status.Body, "secret") {
				t.Errorf("got %s, want a reason without data", status.Body)
			}
			b.append("Withdrawn", 100).Check(t, 201)
		})
	}
}

func TestRelease_RefusesChangedVerdict(t *testing.T) {
	guard := func(rule string) string { return `{"when":{},"guards":{"Deposited":[{"rule":"` + rule + `"}]}}` }
	for definition, want := range map[string]string{
		guard("event.data.amount <= 1000"): "is accepted now",
		guard("event.data.amount >= 5"):    "would be accepted",
		account:                            "would be accepted", // only deposits are in cents
	} {
		withBank(t, func(t *testing.T, b bank) {
			b.define("rule", definition)
			b.append("Withdrawn", 1).Check(t, 201)
			b.expectRefused(releaseOf(second("Deposited", scaled)), 422, want)
			if edited := strings.Replace(definition, `"when":{}`, `"when":{"Other":"{}"}`, 1); edited != definition {
				b.expectRefused(releaseOf(second("Deposited", scaled), step("projection", "rule", edited)), 422, want)
			}
			b.put("/v1/types/Deposited/schemas/2", scaled).Check(t, 422, want)
			b.put("/v1/types/Deposited/schemas/2?stop_rows=true", scaled).Check(t, 201)
		})
	}
}

func TestRelease_RefusesForgottenProjection(t *testing.T) {
	withBank(t, func(t *testing.T, b bank) {
		b.define("deposits", deposits)
		b.expectRefused(releaseOf(second("Deposited", moved)), 422, "would stop rows of projection deposits")
	})
}

func TestRelease_RenameKeepsGuardsOverEventType(t *testing.T) {
	frozen := func(test string) string {
		return `{"init":{"frozen":false},"when":{"Frozen":"{'frozen': true}"},"guards":{"*":[{"rule":"!state.frozen || !(` + test + `)"}]}}`
	}
	for _, test := range []string{"event.type in ['Withdrawn','Sent']", "event.type.startsWith('Withd')", "event.type == 'Debited'"} {
		withBank(t, func(t *testing.T, b bank) {
			b.define("frozen", frozen(test))
			b.append("Frozen", 0).Check(t, 201)
			again := step("schema", "Debited", `{"schema":{},"renamed":"Taken","upcast":"data","examples":[{"old":{},"new":{}}]}`)
			b.Post("/v1/releases", releaseOf(second("Withdrawn", renamed), again)).Check(t, 202, `"live"`)
			for _, name := range []string{"Withdrawn", "Debited", "Taken"} {
				b.append(name, 1).Check(t, 409, "guard")
			}
			b.append("Deposited", 1).Check(t, 201)
		})
	}
	withBank(t, func(t *testing.T, b bank) {
		halfUpdated := strings.Replace(frozen("event.type == 'Withdrawn'"), `"when":{`, `"when":{"Debited":"{}",`, 1)
		b.expectRefused(releaseOf(second("Withdrawn", renamed), step("projection", "frozen", halfUpdated)), 400, "event.type is Debited")
	})
}

func TestRelease_EventThatViolatesFirstSchema(t *testing.T) {
	const examples = `"examples":[{"old":{"amount":1,"cur":"EUR"},"new":{"amount":100}}`
	const cents = `{"schema":{},"upcast":"{'amount': data.amount * 100}",` + examples + `]}`
	const complete = `{"schema":{},"upcast":"{'amount': data.amount * 100}","from":{"0":"{'amount': data.amount * 100}"},` + examples +
		`,{"schema":0,"old":{"amount":1},"new":{"amount":100}}]}`
	const harmless = `{"schema":{},"upcast":"{'amount': data.amount, 'unit': data.cur}","examples":[{"old":{"amount":1,"cur":"EUR"},"new":{"amount":1,"unit":"EUR"}}]}`
	for _, c := range []struct{ query, schema, want string }{
		{"", complete, `{"sum":600}`},
		{"", harmless, `{"sum":6}`},
		{"?stop_rows=true", cents, "violates the first schema"},
	} {
		withBank(t, func(t *testing.T, b bank) {
			b.append("Paid", 5).Check(t, 201)
			b.Registers(t, "Paid", `{"schema":{"required":["cur"]}}`)
			b.append("Paid", `1,"cur":"EUR"`).Check(t, 201)
			b.expectRefused(releaseOf(second("Paid", cents)), 422, "for version 0")
			b.put("/v1/types/Paid/schemas/2", cents).Check(t, 422, "for version 0")
			b.define("paid", strings.Replace(deposits, "Deposited", "Paid", 1))
			b.put("/v1/types/Paid/schemas/2", cents).Check(t, 422, "for version 0")
			b.put("/v1/types/Paid/schemas/2"+c.query, c.schema).Check(t, 201)
			b.Get("/v1/projections/paid/rows/all").Check(t, 200, c.want)
		})
	}
}

func TestSchema_RefusedForTimersAndBinaryWriters(t *testing.T) {
	withBank(t, func(t *testing.T, b bank) {
		b.Post("/v1/append", `{"events":[{"stream":"a-1","type":"Withdrawn","data":{"amount":"all"}}],"at":"2090-01-01T00:00:00Z"}`).Check(t, 202)
		b.put("/v1/types/Withdrawn/schemas/2", scaled).Check(t, 422, "pending timer")
		b.Store.AddEvents(event.Event{Stream: "scan-1", Type: "Scanned", ContentType: "image/png", Data: []byte{0}})
		b.put("/v1/types/Scanned/schemas/1", euros).Check(t, 422, "would be rejected")
		b.expectRefused(releaseOf(step("schema", "Scanned", euros)), 422, "would be rejected")
	})
}

func TestDefinition_NeedsConsentToDropDeleted(t *testing.T) {
	withBank(t, func(t *testing.T, b bank) {
		b.define("deposits", deposits)
		b.define("account", account)
		b.Post("/v1/streams/account-2/events", `{"type":"Deposited","data":{"amount":5}}`).Check(t, 201)
		b.Do("DELETE", "/v1/streams/account-1", "").Check(t, 200)
		extend := strings.NewReplacer("+ event.data.amount", "+ event.data.amount + event.data.?fee.orValue(0)").Replace
		b.define("account", extend(account)) // its row went with the stream
		b.put("/v1/projections/deposits?force=true", extend(deposits)).Check(t, 409, "drops-deleted")
		b.expectRefused(releaseOf(step("projection", "deposits", extend(deposits))), 409, "--drop-deleted deposits")
		b.Get("/v1/projections/deposits/rows/all").Check(t, 200, `{"sum":105}`)
		b.define("deposits?drop_deleted=true", extend(deposits))
		b.Get("/v1/projections/deposits/rows/all").Check(t, 200, `{"sum":5}`)
	})
}

func TestTry_WarnsAboutUselessIndexes(t *testing.T) {
	withBank(t, func(t *testing.T, b bank) {
		definition := `{"when":{"*":"{'labels': ['red'], 'placed': 1700000000000}"},"indexes":{"a":["lables"],"b":["labels"],"c":["time(placed)"],"fine":["placed"]}}`
		got := b.Post("/v1/releases/try", releaseOf(step("projection", "list", definition)))
		got.Check(t, 200, "no field lables", "use parts", "without time()")
		if strings.Contains(got.Body, "indexes.fine") {
			t.Errorf("got %s, want no warning for the usable index", got.Body)
		}
	})
}

func TestRelease_OtherTeams(t *testing.T) {
	withBank(t, func(t *testing.T, b bank) {
		b.define("deposits", deposits)
		token := func(name string) string {
			own := []string{name + "*"}
			return b.Token(t, name, event.Rights{Define: own, Read: own, Append: own})
		}
		billing, shop := token("billing"), token("shop")
		b.Post("/v1/append", `{"events":[{"stream":"hr-1","type":"billing.Due"}],"at":"2090-01-01T00:00:00Z"}`).Check(t, 202)
		b.Require()
		b.Post("/v1/releases", releaseOf(step("schema", "billing.Due", scaled)), billing).Check(t, 403, "applies in every stream")
		steps := step("schema", "billing.Paid", euros)
		b.Post("/v1/releases", releaseOf(steps), shop).Check(t, 403)
		b.Post("/v1/releases", `{"drop_deleted":["deposits"],"steps":[`+steps+`]}`, billing).Check(t, 403)
		path := b.stage(releaseOf(steps), billing)
		b.Do("DELETE", path, "", shop).Check(t, 403)
		b.finish()
		b.Get(path, billing).Check(t, 200, `"live"`)
	})
}

func TestRelease_RefusesInvalidUpcastResult(t *testing.T) {
	withBank(t, func(t *testing.T, b bank) {
		for _, invalid := range []string{
			`{"schema":{"properties":{"amount":{"maximum":150}}},"upcast":"{'amount': data.amount * 2}","examples":[{"old":{"amount":5},"new":{"amount":10}}]}`,
			`{"schema":{"required":["to"],"properties":{"amount":{"maximum":50}}},"upcast":"data","examples":[{"old":{"amount":5,"to":1},"new":{"amount":5,"to":1}}]}`,
		} {
			b.expectRefused(releaseOf(second("Deposited", invalid)), 422, "violates the new schema")
			b.put("/v1/types/Deposited/schemas/2", invalid).Check(t, 422, "violates the new schema")
		}
	})
}

func TestRelease_StoredTypeNameSurvivesRedefinition(t *testing.T) {
	withBank(t, func(t *testing.T, b bank) {
		b.Post("/v1/releases", releaseOf(second("Withdrawn", renamed))).Check(t, 202, `"live"`)
		b.define("once", `{"when":{"*":"{'last': event.type}"},"guards":{"Deposited":[{"rule":"!has(state.last) || state.last != 'Withdrawn'"}]}}`)
		b.append("Debited", 1).Check(t, 201)
		b.append("Deposited", 1).Check(t, 409, "guard")
	})
}

// The CLI of release 0.7 sends no consent, but continues after its simulation only if it has that consent.
func TestDefinition_ImpliedConsent(t *testing.T) {
	withBank(t, func(t *testing.T, b bank) {
		const path = "/v1/projections/deposits"
		changed := strings.Replace(deposits, "event.data.amount", "event.data.?Other.orValue(0)", 1)
		simulation := `{"steps":[` + step("projection", "deposits", changed) + `]}`
		simulate := func(headers ...string) {
			t.Helper()
			got := b.Post("/v1/releases/try", simulation, headers...)
			if got.Status != 200 || strings.Contains(got.Body, `"refusal"`) {
				t.Fatalf("simulation: got %d %s, want no refusal", got.Status, got.Body)
			}
		}
		b.define("deposits", deposits)
		simulate() // reports no loss yet
		b.Do("DELETE", "/v1/streams/account-1", "").Check(t, 200)
		b.put(path, changed).Check(t, 409, "drops-deleted")

		b.Post("/v1/releases/try", simulation, "User-Agent: curl/8").Check(t, 200, `"refusal"`)
		b.put(path, changed).Check(t, 409, "drops-deleted")

		current, err := client.New(client.Config{Nodes: []string{b.URL}, Fixed: true, Transport: b.HTTP1.Transport})
		if err != nil {
			t.Fatal(err)
		}
		defer current.Close()
		steps := []api.ReleaseStep{{Kind: "projection", Name: "deposits", Definition: []byte(changed)}}
		trial, err := current.TryRelease(t.Context(), api.Release{Steps: steps})
		if err != nil || trial.Steps[0].Refusal == "" {
			t.Errorf("simulation by the current client: got %+v, %v; want a refusal", trial, err)
		}

		simulate()
		b.HTTP1.CloseIdleConnections() // the command was a dry run
		b.put(path, changed).Check(t, 409, "drops-deleted")

		simulate()
		b.put(path, strings.Replace(changed, "Other", "Third", 1)).Check(t, 409, "drops-deleted")

		b.Post("/v1/releases/try", `{"steps":[`+step("projection", "account", account)+`]}`).Check(t, 200)
		b.put(path, changed).Check(t, 409, "drops-deleted") // only the latest simulation counts

		simulate()
		b.put(path, changed).Check(t, 202)
		b.define("deposits", deposits)
		b.Post("/v1/streams/account-2/events", `{"type":"Deposited","data":{"amount":1}}`).Check(t, 201)
		b.Do("DELETE", "/v1/streams/account-2", "").Check(t, 200)
		b.put(path, changed).Check(t, 409, "drops-deleted") // the consent has been used

		deployer := b.Token(t, "deployer", event.Rights{Admin: true})
		other := b.Token(t, "other", event.Rights{Admin: true})
		b.Require()
		simulate(deployer)
		b.Do("PUT", path, changed, apitest.IsJSON, other).Check(t, 409, "drops-deleted")
		b.Do("PUT", path, " "+changed, apitest.IsJSON, deployer).Check(t, 202)
	})
}

// Clients can write between the leader's last check and the activation that it proposes.
func TestRelease_AppendAfterLastCheck(t *testing.T) {
	wholeCents := strings.Replace(scaled, `"schema":{}`, `"schema":{"properties":{"amount":{"type":"integer"}}}`, 1)
	const later = `,"at":"2090-01-01T00:00:00Z"`
	for _, c := range []struct{ amount, due, options, want string }{
		{"1.005", "", "", "abandoned"},
		{"1.005", later, "", "abandoned"},
		{"1.01", "", "", "live"},
		{"1.01", later, "", "live"},
		{"1.005", "", `"stop_rows":true,`, "live"},
	} {
		withBank(t, func(t *testing.T, b bank) {
			path := b.stage(`{` + c.options + `"steps":[` + second("Deposited", wholeCents) + `]}`)
			catalog := b.Store.Machine.Catalog()
			var check rows.ReleaseCheck
			if why, err := check.Run(t.Context(), b.Store.Machine, catalog); why != "" || err != nil {
				t.Fatalf("check: got %q, %v; want no fault", why, err)
			}
			request := `{"events":[{"stream":"a-1","type":"Deposited","data":{"amount":` + c.amount + `}}]` + c.due + `}`
			if got := b.Post("/v1/append", request); got.Status >= 300 {
				t.Fatalf("append after the check: got %s, want success", got.Body)
			}
			activation, err := rows.SchemaLiveCommand(catalog.Staged(), check.Limit(catalog, b.Store.Last()), nil, nil)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := b.Store.Apply(b.Store.Now(), activation); err != nil {
				t.Fatal(err)
			}
			isLive := b.Store.Machine.Catalog().Staged() == nil
			if isLive != (c.want == "live") {
				t.Errorf("%+v: got activated = %t, want %t", c, isLive, !isLive)
			}
			b.finish()
			b.Get(path).Check(t, 200, `"`+c.want+`"`)
		})
	}
}

// A check that read all timers on each attempt would never catch up with a busy log.
func TestRelease_ChecksEachTimerOnce(t *testing.T) {
	wholeCents := strings.Replace(scaled, `"schema":{}`, `"schema":{"properties":{"amount":{"type":"integer"}}}`, 1)
	withBank(t, func(t *testing.T, b bank) {
		b.stage(releaseOf(second("Deposited", wholeCents)))
		schedule := func(amount string) {
			t.Helper()
			b.Post("/v1/append", `{"events":[{"stream":"a-1","type":"Deposited","data":{"amount":`+amount+`}}],"at":"2090-01-01T00:00:00Z"}`).Check(t, 202)
		}
		var check rows.ReleaseCheck
		expect := func(ctx context.Context, wantFault bool) {
			t.Helper()
			why, err := check.Run(ctx, b.Store.Machine, b.Store.Machine.Catalog())
			if err != nil || (why != "") != wantFault {
				t.Fatalf("check: got %q, %v; want fault = %t", why, err, wantFault)
			}
		}
		schedule("1.01")
		expect(t.Context(), false)

		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		expect(canceled, false) // reading a timer would fail

		schedule("1.005")
		expect(t.Context(), true)
	})
}

package httpapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
)

// lateCase describes a call of one writing route. Requests are written as "METHOD path body". The placeholders KEY, POSITION,
// FENCE and TIMER stand for the call's key, the latest delivery, and the latest timer.
type lateCase struct {
	setup []string // reaches a state in which the call has an effect
	call  string
	newer []string // follows the call, and is undone if the call takes effect again

	// ownRule names what protects a route that does not record its calls. Such a route is protected only once it has had an effect.
	ownRule string
	// isInert is set if the call has no effect in any state that the test can reach.
	isInert bool
}

// unrepeatedRoutes lists the routes other than GET and HEAD that have no lateCase, with the reasons.
var unrepeatedRoutes = map[string]string{
	"transfer":       "clients never retry it, and it appends no event that could record a key",
	"upgradeCluster": "clients never retry it, the version only rises, and a hold is not stored in the log",
	"resizeCluster":  "clients never retry it, and report an unknown outcome",
	"removeMember":   "clients never retry it, and it changes Raft's configuration, which Apply cannot reject",
	"leaseEvents":    "a late attempt undoes nothing: its events are delivered again when the lease expires, as after a worker's crash",
	"noteBackup":     "a late attempt undoes nothing: it only makes the latest backup look newer by its delay",
	"takeSnapshot":   "a snapshot changes neither the log nor the state",
	"callTool":       "its only writes are appends, which event IDs protect",
	"signIn":         "the node only forwards it to the provider, and stores nothing",
	"query":          "it only reads",
	"readLines":      "it only reads",
	"tryProjection":  "it is a dry run",
	"tryRelease":     "it is a dry run",
	"compareRelease": "it is a dry run",
}

const (
	lateGroup      = `PUT /v1/groups/mailer {"match":{"category":"order"},"start":"beginning"}`
	lateWorkflow   = `PUT /v1/processes/fulfil {"key":"order","begins":"Placed","hears":["Paid"]}`
	latePlaced     = `POST /v1/streams/order-1/events {"type":"Placed","tags":["order:1"],"data":{"n":1}}`
	lateProjection = `PUT /v1/projections/orders {"match":{"category":"order"}}`
	lateGuarded    = `PUT /v1/projections/orders {"match":{"category":"order"},"guards":{"Paid":[{"rule":"true"}]}}`
	lateRelease    = `POST /v1/releases {"steps":[{"kind":"projection","name":"orders","definition":{"match":{"category":"order"}}}]}`
	lateToken      = `POST /v1/tokens {"name":"shop","read":["*"]}`
	lateExpiry     = `PUT /v1/expiry/order {"after":"30d"}`
	lateLease      = `POST /v1/groups/mailer/lease {"max":1}`
	latePark       = `POST /v1/groups/mailer/settle {"results":[{"position":POSITION,"fence":FENCE,"result":"park"}]}`
	lateRun        = `POST /v1/groups/fulfil/lease {"max":1}`
	lateReport     = `POST /v1/processes/fulfil/report {"begins":"Placed","hears":["Paid"],"worker":"w","position":POSITION,"fence":FENCE,"attempt":1,`
	lateSleep      = lateReport + `"waits":{"for":["Paid"],"limit":"1h"}}`
	lateProvider   = `POST /v1/providers {"name":"co","issuer":"https://id.example","audiences":["cairn"],` +
		`"keys":"{\"keys\":[{\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"x\":\"AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8\"}]}"}`

	// These two steps are not requests.
	holdBuilds = "keep new definitions from going live"
	signInAnn  = "add the user co:ann"
)

func lateCommand(to, fields string) string {
	return `POST /v1/processes/fulfil/` + to + ` {"process":"order:1","id":"KEY"` + fields + `}`
}

// lateCases has the case of each writing route, by route ID.
func lateCases() map[string]lateCase {
	parked := []string{lateGroup, latePlaced, lateLease, latePark}
	parkAnother := []string{`POST /v1/streams/order-2/events {"type":"Placed"}`, lateLease, latePark}
	sleeping := []string{lateWorkflow, latePlaced, lateRun, lateSleep}
	parkWorkflow := strings.Replace(latePark, "mailer", "fulfil", 1)
	pause, resume := `POST /v1/groups/mailer/pause {}`, `POST /v1/groups/mailer/resume {}`
	pauseToken := `POST /v1/tokens/shop/limit {"paused":true}`
	banAnn := `DELETE /v1/tokens/co:ann`
	const byID, byFence = "event IDs", "the fencing token"

	return map[string]lateCase{
		"appendToStream": {call: latePlaced, newer: []string{`DELETE /v1/streams/order-1`}, ownRule: byID},
		"append":         {call: `POST /v1/append {"in":"1h","events":[{"stream":"a","type":"T"}]}`, newer: []string{`DELETE /v1/timers/-?id=TIMER`}, ownRule: byID},
		"settleEvents": {
			setup: []string{lateGroup, latePlaced, lateLease}, call: latePark,
			newer: []string{`POST /v1/groups/mailer/parked/retry {}`, lateLease}, ownRule: byFence,
		},
		"reportProcess": {setup: sleeping[:3], call: lateSleep, newer: []string{lateCommand("wake", ""), lateRun}, ownRule: byFence},

		"deleteStream":  {setup: []string{latePlaced}, call: `DELETE /v1/streams/order-1`, newer: []string{latePlaced}},
		"deleteStreams": {setup: []string{latePlaced}, call: `DELETE /v1/streams?prefix=order-`, newer: []string{latePlaced}},
		"erase":         {setup: []string{latePlaced}, call: `POST /v1/erasures {"tag":"order:1","reason":"r"}`, newer: []string{latePlaced}},
		"setExpiry":     {call: lateExpiry, newer: []string{`DELETE /v1/expiry/order`}},
		"endExpiry":     {setup: []string{lateExpiry}, call: `DELETE /v1/expiry/order`, newer: []string{lateExpiry}},

		"defineProjection": {call: lateProjection, newer: []string{lateGuarded}},
		"deleteProjection": {setup: []string{lateProjection}, call: `DELETE /v1/projections/orders`, newer: []string{lateGuarded}},
		"registerSchema":   {setup: []string{`PUT /v1/types/Paid/schemas/1 {"schema":{}}`}, call: `PUT /v1/types/Paid/schemas/2 {"schema":{},"upcast":"data","examples":[{"old":{},"new":{}}]}`},
		"stageRelease":     {call: lateRelease, newer: []string{lateGuarded}},
		"abandonRelease":   {setup: []string{holdBuilds, lateRelease}, call: `DELETE /v1/releases/pending`, newer: []string{lateRelease}},

		"defineGroup": {call: lateGroup, newer: []string{`DELETE /v1/groups/mailer`}},
		"deleteGroup": {setup: []string{lateGroup}, call: `DELETE /v1/groups/mailer`, newer: []string{lateGroup}},
		"pauseGroup":  {setup: []string{lateGroup}, call: pause, newer: []string{resume}},
		"resumeGroup": {setup: []string{lateGroup, pause}, call: resume, newer: []string{pause}},
		"seekGroup":   {setup: []string{lateGroup}, call: `POST /v1/groups/mailer/seek {"position":0}`, newer: []string{latePlaced, lateLease, latePark}},
		"retryParked": {setup: parked, call: `POST /v1/groups/mailer/parked/retry {}`, newer: []string{lateLease, latePark}},
		"dropParked":  {setup: parked, call: `POST /v1/groups/mailer/parked/drop {}`, newer: parkAnother},
		"resumeWork":  {call: `POST /v1/cluster/resume {}`, isInert: true}, // only a restore suspends work
		"cancelTimer": {setup: []string{`POST /v1/append {"in":"1h","events":[{"stream":"a","type":"T"}]}`}, call: `DELETE /v1/timers/-?id=TIMER`},

		"defineProcesses": {call: lateWorkflow, newer: []string{`DELETE /v1/groups/fulfil`, `DELETE /v1/projections/fulfil`}},
		"cancelProcess":   {setup: sleeping, call: lateCommand("cancel", `,"reason":"r"`)},
		"endProcess":      {setup: sleeping, call: lateCommand("end", "")},
		"wakeProcess":     {setup: sleeping, call: `POST /v1/processes/fulfil/wake {"process":"order:1"}`},
		"retryProcess":    {setup: []string{lateWorkflow, latePlaced, lateRun, parkWorkflow}, call: lateCommand("retry", ""), newer: []string{lateRun, parkWorkflow}},
		"rerunProcess":    {setup: []string{lateWorkflow, latePlaced, lateRun, lateReport + `"ends":{"failure":"no van"}}`}, call: lateCommand("rerun", "")},
		"startProcess":    {setup: []string{latePlaced, lateWorkflow}, call: lateCommand("start", "")},

		"createToken":    {call: lateToken, newer: []string{`DELETE /v1/tokens/shop`}},
		"revokeToken":    {setup: []string{lateToken}, call: `DELETE /v1/tokens/shop`, newer: []string{lateToken}},
		"limitToken":     {setup: []string{lateToken, pauseToken}, call: `POST /v1/tokens/shop/limit {"paused":false}`, newer: []string{pauseToken}},
		"admitUser":      {setup: []string{signInAnn, banAnn}, call: `POST /v1/tokens/co:ann/admit`, newer: []string{banAnn}},
		"setProvider":    {call: lateProvider, newer: []string{`DELETE /v1/providers/co`}},
		"removeProvider": {setup: []string{lateProvider}, call: `DELETE /v1/providers/co`, newer: []string{lateProvider}},
	}
}

// lateWorld is a server that runs the requests of a lateCase, in virtual time.
type lateWorld struct {
	*apitest.Server
	t        *testing.T
	delivery apitest.Delivered
	timer    string
}

func inLateWorld(t *testing.T, name string, test func(w *lateWorld)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			test(&lateWorld{Server: apitest.ServeInBubble(t, apitest.NewNode()), t: t, timer: "none"})
		})
	})
}

// fill replaces the placeholders in a request.
func (w *lateWorld) fill(text, key string) string {
	return strings.NewReplacer("KEY", key, "TIMER", w.timer,
		"POSITION", fmt.Sprint(w.delivery.Event.Position), "FENCE", fmt.Sprint(w.delivery.Fence)).Replace(text)
}

func (w *lateWorld) send(text string, headers ...string) apitest.Answer {
	method, rest, _ := strings.Cut(text, " ")
	path, body, _ := strings.Cut(rest, " ")
	return w.Do(method, path, body, append(headers, apitest.IsJSON, w.Operator())...)
}

// note remembers the delivery or the timer in a response.
func (w *lateWorld) note(a apitest.Answer) apitest.Answer {
	var response struct {
		Deliveries []apitest.Delivered
		Timer      string
	}
	if json.Unmarshal([]byte(a.Body), &response) == nil && len(response.Deliveries) > 0 {
		w.delivery = response.Deliveries[0]
	}
	if response.Timer != "" {
		w.timer = response.Timer
	}
	return a
}

// run performs steps, which must succeed.
func (w *lateWorld) run(steps ...string) {
	w.t.Helper()
	for _, step := range steps {
		switch step {
		case holdBuilds:
			w.Store.Paused.Store(true)
		case signInAnn:
			user := event.UserAdded{Name: "co:ann", Subject: make([]byte, 32), Checked: w.Store.Last()}
			if o, err := w.Store.ProposeSystem(w.t.Context(), apitest.Command(w.t, event.StreamAccess, event.TypeUserAdded, user)); err != nil || !o.OK() {
				w.t.Fatalf("the user was not added: %s, %v", o.Reason, err)
			}
		default:
			if a := w.note(w.send(w.fill(step, event.NewID()))); a.Status >= 300 {
				w.t.Fatalf("%s failed with %d: %s", step, a.Status, a.Body)
			}
		}
	}
}

// appended returns the types of the events that deliver adds to the log, from which all state is derived.
func (w *lateWorld) appended(deliver func()) (types []string) {
	settle := func() { time.Sleep(time.Second) } // in virtual time, until all builds have gone live
	settle()
	before := w.Store.Last()
	deliver()
	settle()
	for _, e := range w.Store.All() {
		if e.Position > before {
			types = append(types, e.Type)
		}
	}
	return types
}

// effects is like appended, but omits the events that only record a call.
func (w *lateWorld) effects(deliver func()) []string {
	return slices.DeleteFunc(w.appended(deliver), func(typ string) bool { return typ == event.TypeCallConcluded })
}

// sendInterrupted sends a first attempt that loses the leader after it has proposed this many commands.
func (w *lateWorld) sendInterrupted(text string, commands int64) apitest.Answer {
	errLost := errors.New("the leader is lost")
	var proposed atomic.Int64
	propose := func() error {
		count := proposed.Add(1)
		if count == commands {
			w.Store.Set(func() { w.Store.Undefined = errLost })
		}
		if count > commands {
			return errLost
		}
		return nil
	}
	w.Store.Set(func() {
		w.Store.Defining = func() { _ = propose() } // Undefined fails the system commands
		w.Store.Hook = func(context.Context, *event.Append) error { return propose() }
	})
	defer w.Store.Set(func() { w.Store.Defining, w.Store.Hook, w.Store.Undefined = nil, nil, nil })
	return w.send(text, callKey, firstAttempt)
}

// checkLate requires that the late attempt which deliver completes changes nothing, and agrees with the response that the client got.
func (w *lateWorld) checkLate(c *lateCase, got apitest.Answer, deliver func() apitest.Answer) {
	w.t.Helper()
	var late apitest.Answer
	if types := w.appended(func() { late = deliver() }); len(types) > 0 {
		w.t.Errorf("the late attempt appended %v, want no change", types)
	}
	if c.ownRule != "" {
		return
	}
	// A success cannot be described if its result is gone, or is a secret.
	isUndescribed := strings.Contains(late.Body, api.CodePrefix+api.CodeAlreadySettled) || strings.Contains(late.Body, "cannot be shown again")
	agrees := late.Status == got.Status || got.Status < 300 && (late.Status < 300 || isUndescribed)
	if !agrees {
		w.t.Errorf("the late attempt got %d %s, want the outcome of the other attempt: %d %s", late.Status, late.Body, got.Status, got.Body)
	}
}

const (
	callKey      = "Idempotency-Key: k"
	firstAttempt = request.HeaderFirstAttempt + ": true"
)

// No attempt of a call undoes a change that was made after the call had returned.
func TestLateAttempt_EveryWritingRoute(t *testing.T) {
	cases := lateCases()
	var routes []request.Route
	inLateWorld(t, "route table", func(w *lateWorld) { routes = w.AllRoutes() })
	routes = slices.DeleteFunc(routes, func(r request.Route) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead })
	if listed := len(cases) + len(unrepeatedRoutes); listed != len(routes) {
		t.Errorf("%d routes are listed, want each of the %d routes that may write once", listed, len(routes))
	}

	for _, route := range routes {
		c, ok := cases[route.ID]
		if ok {
			t.Run(route.ID, func(t *testing.T) { testLateAttempts(t, &c) })
		} else if unrepeatedRoutes[route.ID] == "" {
			t.Errorf("%s (%s %s) may write: give it a Repeat and a lateCase, or list why it needs none", route.ID, route.Method, route.Path)
		}
	}
}

func testLateAttempts(t *testing.T, c *lateCase) {
	inLateWorld(t, "the retry takes effect", func(w *lateWorld) {
		w.run(c.setup...)
		call := w.fill(c.call, "k")
		var retry apitest.Answer
		types := w.appended(func() { retry = w.note(w.send(call, callKey)) })
		hadEffect := slices.ContainsFunc(types, func(typ string) bool { return typ != event.TypeCallConcluded })
		if retry.Status >= 300 || hadEffect == c.isInert {
			w.t.Fatalf("the retry got %d %s and appended %v, want it to take effect", retry.Status, retry.Body, types)
		}
		w.run(c.newer...)
		w.checkLate(c, retry, func() apitest.Answer { return w.send(call, callKey, firstAttempt) })

		if c.newer != nil && c.ownRule == "" && len(w.appended(func() { w.send(w.fill(c.call, "other")) })) == 0 {
			w.t.Error("the call has no effect after the newer change even without its key, so this case cannot fail")
		}
	})

	inLateWorld(t, "the first command stalls on its way to the leader", func(w *lateWorld) {
		w.run(c.setup...)
		call := w.fill(c.call, "k")
		var hasStalled atomic.Bool
		release := make(chan struct{})
		stall := func() {
			if !hasStalled.Swap(true) {
				select {
				case <-release:
				case <-w.t.Context().Done():
				}
			}
		}
		w.Store.Set(func() {
			w.Store.Defining = stall
			w.Store.Hook = func(context.Context, *event.Append) error { stall(); return nil }
		})
		late := make(chan apitest.Answer, 1)
		go func() { late <- w.send(call, callKey, firstAttempt) }()
		synctest.Wait()
		if !hasStalled.Load() {
			w.t.Fatal("the first attempt has proposed nothing")
		}

		retry := w.note(w.send(call, callKey))
		if retry.Status >= 300 {
			w.t.Fatalf("the retry got %d %s, want a success", retry.Status, retry.Body)
		}
		w.run(c.newer...)
		w.checkLate(c, retry, func() apitest.Answer { close(release); return <-late })
	})
	if c.ownRule != "" {
		return
	}

	inLateWorld(t, "the first attempt takes effect, and its response is lost", func(w *lateWorld) {
		w.run(c.setup...)
		call := w.fill(c.call, "k")
		first := w.send(call, callKey, firstAttempt)
		w.run(c.newer...)
		var retry apitest.Answer
		types := w.appended(func() { retry = w.send(call, callKey) })
		if slices.ContainsFunc(types, func(typ string) bool { return typ != event.TypeCallConcluded }) {
			w.t.Errorf("the retry appended %v, want no change", types)
		}
		w.checkLate(c, first, func() apitest.Answer { return retry })
	})

	testInterruptions(t, c)

	inLateWorld(t, "the retry finds the change already made", func(w *lateWorld) {
		w.run(c.setup...)
		w.run(c.call)
		call := w.fill(c.call, "k")
		retry := w.send(call, callKey)
		w.run(c.newer...)
		w.checkLate(c, retry, func() apitest.Answer { return w.send(call, callKey, firstAttempt) })
	})

	inLateWorld(t, "the retry precedes its target", func(w *lateWorld) {
		call := w.fill(c.call, "k")
		retry := w.send(call, callKey)
		w.run(c.setup...)
		w.checkLate(c, retry, func() apitest.Answer { return w.send(call, callKey, firstAttempt) })
	})
}

// testInterruptions fails the first attempt after each of its commands. The retry must make the rest of the change, and no more.
func testInterruptions(t *testing.T, c *lateCase) {
	var want []string
	inLateWorld(t, "no attempt is interrupted", func(w *lateWorld) {
		w.run(c.setup...)
		want = w.effects(func() { w.send(w.fill(c.call, "k"), callKey, firstAttempt) })
	})

	wasInterrupted := len(want) > 0
	for commands := int64(1); wasInterrupted; commands++ {
		wasInterrupted = false
		inLateWorld(t, fmt.Sprint("the first attempt fails after command ", commands), func(w *lateWorld) {
			w.run(c.setup...)
			call := w.fill(c.call, "k")
			done := w.effects(func() { wasInterrupted = w.sendInterrupted(call, commands).Status >= 500 })
			isComplete := !wasInterrupted || slices.Equal(done, want) // a success may omit cleaning up, such as cancelling a timer
			if isComplete {
				w.run(c.newer...)
			}

			var retry apitest.Answer
			rest := w.effects(func() { retry = w.send(call, callKey) })
			if isComplete && len(rest) > 0 {
				w.t.Errorf("the retry appended %v, want no change, because the first attempt has appended %v", rest, done)
			}
			if !isComplete && !slices.Contains(rest, want[len(want)-1]) {
				w.t.Errorf("the attempts appended %v and %v, want the retry to complete %v", done, rest, want)
			}
			if wasInterrupted && retry.Status >= 300 {
				w.t.Errorf("the retry got %d %s, want a success", retry.Status, retry.Body)
			}
		})
	}
}

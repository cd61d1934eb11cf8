package main

import (
	"context"
	"encoding/json"
	"fmt"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/releases/bank"
)

// These are the routes by which the scenario changes its projection.
const (
	byEditionFolder = "a folder with the edition"
	byPlainFolder   = "a folder without the edition"
	byCommand       = "'cairn projection apply'"
	byClient        = "a client"
	bySchema        = "'cairn schema put'"
)

// ledger is a version of a projection that was first released under the edition. Each of its rows has one payment.
type ledger struct {
	name, typ     string
	subtractsFee  bool // changes the balance, which the guard reads
	countsTwice   bool // changes a value that nothing reads
	needsCurrency bool // stops the rows of some payments
	hasGuard      bool
	isCorrected   bool // version 3 of the schema is registered
}

func (l ledger) definition() object {
	fields := "'balance': state.balance + event.data.amount"
	if l.subtractsFee {
		fields += " - event.data.fee"
	}
	fields += ", 'count': state.count + 1"
	if l.countsTwice {
		fields += " + 1"
	}
	if l.needsCurrency {
		fields += " + event.data.currency.size() - 3"
	}
	p := object{
		"name": l.name, "match": object{"types": []string{l.typ}}, "schemas": object{l.typ: 2},
		"init": object{"balance": 0, "count": 0}, "when": object{l.typ: "{" + fields + "}"},
	}
	if l.hasGuard {
		p["guards"] = object{l.typ: []object{{"rule": "state.balance >= 0"}}}
	}
	return p
}

func (l ledger) schemaFile(number int) string {
	return fmt.Sprintf("schemas/%s/%d.json", l.typ, number)
}

// files returns a folder without the edition. Version 2 of the schema multiplies by 10, and version 3 corrects that to 100.
func (l ledger) files() bank.Files {
	number := object{"type": "number"}
	schema := object{"type": "object", "properties": object{"amount": number, "fee": number, "currency": object{"type": "string"}}}
	scaled := func(operation string) string { return "data.with({'amount': data.amount " + operation + "})" }
	amount := func(n int) object { return object{"amount": n, "fee": 1, "currency": "EUR"} }
	files := bank.Files{"projections/ledger.json": l.definition(), l.schemaFile(1): object{"schema": schema}}
	files[l.schemaFile(2)] = object{
		"schema": schema, "unnamed": 1, "upcast": scaled("* 10"), "downcast": scaled("/ 10"),
		"examples": []object{{"old": amount(5), "new": amount(50)}},
	}
	if l.isCorrected {
		files[l.schemaFile(3)] = object{
			"schema": schema, "unnamed": 1, "upcast": "data", "from": object{"1": scaled("* 100")}, "downcast": scaled("/ 100"),
			"examples": []object{{"old": amount(500), "new": amount(500)}, {"schema": 1, "old": amount(5), "new": amount(500)}},
		}
	}
	return files
}

func (e *effects) openLedger(ctx context.Context) {
	e.ledger = ledger{name: e.fresh("ledger"), typ: e.prefix + "Paid", hasGuard: true}
	e.announce("the first ledger")
	_, err := e.applyFolder(ctx, withEdition(e.ledger.files()), e.ledger.name, false /* consents */)
	e.must("release the first ledger", err)
	e.pay(ctx, true /* hasCurrency */) // a definition that fails for every event is refused for that reason
}

// pay adds a row.
func (e *effects) pay(ctx context.Context, hasCurrency bool) {
	payment := object{"amount": 1 + e.random.IntN(9), "fee": e.random.IntN(2)}
	if hasCurrency {
		payment["currency"] = "EUR"
	}
	data, err := json.Marshal(payment)
	e.must("encode a payment", err)
	_, err = e.subject.client.Append(ctx, e.fresh("till-"), []event.Event{{Type: e.ledger.typ, Data: data}})
	e.tracef("pay %s: %v", data, err)
	e.must("append a payment", err)
}

// ledgerRow is an observed row. A stopped row has no values, because its only payment has failed.
type ledgerRow struct {
	Balance, Count float64
	isStopped      bool
}

func (e *effects) ledgerRows(ctx context.Context, name string) map[string]ledgerRow {
	rows := map[string]ledgerRow{}
	for row, err := range e.subject.client.Rows(ctx, name, client.RowsOptions{}) {
		if client.IsNotFound(err) {
			break
		}
		e.must("read "+name, err)
		state := ledgerRow{isStopped: row.Failed != nil}
		if err == nil && !state.isStopped {
			e.must("decode a row of "+name, json.Unmarshal(row.State, &state))
		}
		rows[row.Key] = state
	}
	return rows
}

func (e *effects) editLedger(ctx context.Context) {
	rejectsOthers := e.ledger.needsCurrency && e.ledger.hasGuard
	e.pay(ctx, rejectsOthers || e.oneIn(2))
	next := e.ledger
	route := bank.Pick(e.random, byEditionFolder, byPlainFolder, byCommand, byClient)
	edited := bank.Pick(e.random, &next.subtractsFee, &next.countsTwice, &next.needsCurrency, &next.hasGuard)
	if !next.hasGuard && e.oneIn(2) { // most effects need consent only with the guard
		edited = &next.hasGuard
	}
	*edited = !*edited
	if route == byEditionFolder && e.oneIn(2) {
		next.name = e.fresh("ledger")
		next.needsCurrency = !e.oneIn(4)
	}
	e.releaseLedger(ctx, route, next)
}

func (e *effects) correctUpcast(ctx context.Context) {
	next := e.ledger
	next.isCorrected = true
	routes := []string{byEditionFolder, bySchema, byPlainFolder, bySchema} // in turn, because a seed makes only one correction
	e.releaseLedger(ctx, routes[e.seed%len(routes)], next)
}

// releaseLedger replaces the projection with next. If that has another name, the old projection is deleted afterwards.
func (e *effects) releaseLedger(ctx context.Context, route string, next ledger) {
	e.announce("%+v by %s", next, route)
	old := e.ledger
	before := e.ledgerRows(ctx, next.name)
	var planned plannedStep
	flag := map[string]string{byCommand: "--force", byClient: "--force", bySchema: "--stop-rows"}[route]
	hasPlan := flag == ""
	if hasPlan {
		flag = "--accept " + next.name
	}
	asked := e.insist(flag, func() string { return fmt.Sprint(e.ledgerRows(ctx, next.name)) }, func(consents bool) (err error) {
		files := next.files()
		args := []string{"projection", "apply", "-f", "projections/ledger.json"}
		switch route {
		case byEditionFolder, byPlainFolder:
			if route == byEditionFolder {
				files = withEdition(files)
			}
			planned, err = e.applyFolder(ctx, files, next.name, consents)
			return err
		case byClient:
			return e.defineLedger(ctx, next, consents)
		case bySchema:
			args = []string{"schema", "put", next.typ, "3", "-f", next.schemaFile(3)}
		}
		if consents {
			args = append(args, flag)
		}
		return e.cli(ctx, e.write(files), args...)
	})
	if e.failed() {
		return
	}

	observed := observeRows(old, next, before, e.ledgerRows(ctx, next.name))
	e.expectConsent(route, asked, observed.stopped+observed.guarded > 0)
	if hasPlan {
		counted := rowEffects{changed: planned.Rows.Changed, stopped: planned.Rows.Stopped, guarded: planned.Rows.Guarded}
		e.expect("the rows that the plan counts", fmt.Sprintf("%+v", counted), fmt.Sprintf("%+v", observed))
	}
	if next.name != old.name {
		e.must("delete "+old.name, e.subject.client.DeleteProjection(ctx, old.name))
	}
	e.ledger = next
}

// defineLedger defines the projection as an application does at startup.
func (e *effects) defineLedger(ctx context.Context, l ledger, force bool) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	definition, err := json.Marshal(l.definition())
	if err != nil {
		return err
	}
	defined, _, err := e.subject.client.DefineProjectionWith(ctx, l.name, definition, client.DefineOptions{Force: force})
	if err == nil {
		err = e.subject.client.WaitLive(ctx, l.name, defined.Generation, nil)
	}
	e.tracef("define %s with force = %t: %v", definition, force, err)
	return err
}

// rowEffects counts rows that have other values, that newly stop or reject appends, and that have another value for a guard.
type rowEffects struct{ changed, stopped, guarded int }

// observeRows compares the listings before and after a release. Both have the same keys, unless the projection is new.
func observeRows(old, next ledger, before, after map[string]ledgerRow) (found rowEffects) {
	isNew := next.name != old.name
	addsGuard := next.hasGuard && (isNew || !old.hasGuard)
	if isNew && !addsGuard {
		return found
	}
	for key, row := range after {
		switch {
		case row.isStopped && (addsGuard || !before[key].isStopped):
			found.stopped++
		case !isNew && row != before[key]:
			found.changed++
			if row.Balance != before[key].Balance && (old.hasGuard || next.hasGuard) {
				found.guarded++
			}
		}
	}
	return found
}

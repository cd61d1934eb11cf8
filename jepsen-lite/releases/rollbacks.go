package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cairn/client"
	"cairn/jepsen-lite/releases/app"
	"cairn/jepsen-lite/releases/bank"
	"cairn/jepsen-lite/releases/shop"
)

// route is the way in which a team releases its definitions.
type route string

const (
	byFolder  route = "folder"  // 'cairn apply'
	atStartup route = "startup" // 'cairn schema put', and each instance defines the projections when it starts
	byBoth    route = "both"    // 'cairn apply', and instances also define the projections
)

var routes = []route{byFolder, byFolder, atStartup, byBoth}

// removal is a way to remove events that count in a row.
type removal string

const (
	keepAll        removal = "none"
	deleteStream   removal = "delete"
	truncateStream removal = "truncate"
	expireStream   removal = "expire"
	eraseStream    removal = "erase"
)

var removals = []removal{keepAll, deleteStream, truncateStream, expireStream, eraseStream}

// rollbacks is the scenario that releases ordinary edits, rolls each back and releases it again. A model predicts every
// result, and any refusal is a violation.
type rollbacks struct {
	*journal
	route      route
	hasEdition bool
	model      shop.Model
	instances  []instance // running code, oldest first
}

// instance is the running code of one version.
type instance struct {
	*deployment
	version shop.Version
}

func newRollbacks(b *batch, seed int) *rollbacks {
	r := &rollbacks{journal: b.newJournal("shop", seed, 3)}
	r.route = bank.Pick(r.random, b.routes...)
	byFolders := slices.DeleteFunc(slices.Clone(b.routes), func(r route) bool { return r == atStartup })
	r.hasEdition = b.editions[seed%len(b.editions)] == edition2027 && b.upgradeFrom == "" && len(byFolders) > 0
	if r.hasEdition {
		r.route = bank.Pick(r.random, byFolders...)
	}
	return r
}

// payment returns a payment by card of the customer whose total the removals affect.
func (r *rollbacks) payment(stream string, kind bank.Kind, euros int) shop.Payment {
	return shop.Payment{Stream: stream, Kind: kind, Euros: euros, Customer: "ann", Method: shop.Card}
}

func (r *rollbacks) begin(ctx context.Context) {
	r.release(ctx, "the first version", shop.New(r.prefix, r.hasEdition))
	if r.failed() {
		return
	}
	cheque := r.payment(r.prefix+"wallet-1", bank.Withdrawn, 30)
	cheque.Method = shop.Cheque
	for _, p := range []shop.Payment{r.payment(cheque.Stream, bank.Deposited, 100), r.payment(cheque.Stream, bank.Deposited, 0), cheque} {
		r.pay(ctx, r.instances[0], p)
	}
}

func (r *rollbacks) deleteHistory(ctx context.Context) {
	for range r.random.IntN(4) {
		r.remove(ctx)
	}
}

// remove adds a stream with a withdrawal, and removes events from it in a random way.
func (r *rollbacks) remove(ctx context.Context) {
	how := bank.Pick(r.random, r.removals...)
	if how == keepAll || r.failed() {
		return
	}
	stream := r.fresh("wallet-removed")
	if how == expireStream {
		stream = r.fresh("visit-")
	}
	writer := bank.Pick(r.random, r.instances...)
	r.pay(ctx, writer, r.payment(stream, bank.Withdrawn, 1+r.random.IntN(9)))
	c := r.subject.client
	var err error
	switch how {
	case deleteStream:
		_, err = c.Delete(ctx, stream, client.DeleteOptions{})
		r.model.Delete(stream)
	case truncateStream:
		r.pay(ctx, writer, r.payment(stream, bank.Deposited, 100))
		_, err = c.Delete(ctx, stream, client.DeleteOptions{Before: 2})
	case expireStream:
		err = r.expire(ctx, stream)
	case eraseStream:
		_, err = c.Erase(ctx, client.ErasureRequest{Stream: stream, Reason: "release checker"})
		r.model.Erase(stream)
	}
	r.tracef("%s %s", how, stream)
	r.must(fmt.Sprint(how, " ", stream), err)
	r.report.count("removals: " + string(how))
}

func (r *rollbacks) expire(ctx context.Context, stream string) error {
	if _, err := r.subject.client.Expire(ctx, r.prefix+"visit", "1s"); err != nil {
		return err
	}
	// The restarts of an upgrade delay expiry by the uptime that the log has not recorded (docs/deletion.md).
	limit := patience
	if r.upgraded {
		limit += time.Since(r.began)
	}
	return awaitWithin(ctx, limit, "the expiry", func() (bool, error) {
		for _, err := range r.subject.client.AllOfStream(ctx, stream, client.ReadOptions{}) {
			if !client.IsDeleted(err) && !client.IsNotFound(err) {
				return false, err
			}
		}
		return true, nil
	})
}

func (r *rollbacks) play(ctx context.Context) {
	if r.upgraded && r.route == atStartup {
		// The older release has not recorded the pins of the code that defined the projections.
		r.release(ctx, "a restart after the upgrade", r.model.Active)
		r.keepNewest(ctx)
	}
	r.audit(ctx)
	for range r.releases {
		if r.failed() {
			return
		}
		edits := slices.DeleteFunc(slices.Clone(r.edits), func(e shop.Edit) bool { return !r.model.Active.Admits(e) })
		if len(edits) > 0 {
			r.cycle(ctx, bank.Pick(r.random, edits...))
		}
	}
}

// cycle goes from the old version to the new one, back, and forward again. Both versions of the code run after each release.
func (r *rollbacks) cycle(ctx context.Context, edit shop.Edit) {
	old := r.model.Active
	next := old.Edit(edit)
	if edit == shop.Upcast {
		// Results are wrong until the correction, so the faulty version is audited only as the target of a rollback.
		r.release(ctx, "a wrong upcast", next)
		r.keepNewest(ctx)
		if r.failed() {
			return
		}
		r.pay(ctx, r.instances[0], r.payment(r.prefix+"wallet-1", bank.Deposited, 7))
		r.rollOut(ctx, "its correction", next.Corrected())
		r.rollOut(ctx, "the rollback to the wrong upcast", next)
		r.rollOut(ctx, "the rollback to euros", old)
		r.rollOut(ctx, "the correction again", next.Corrected())
		return
	}
	if edit == shop.Stated && r.route != atStartup && (!r.hasEdition || old.Schema() == 1) { // under an edition, later versions have a statement
		r.omitStatement(ctx, old, next)
	}
	r.rollOut(ctx, string(edit), next)
	if edit == shop.Rule && !r.hasEdition {
		r.forgetRefunds(ctx, old)
	}
	r.rollOut(ctx, "the rollback", old)
	r.rollOut(ctx, string(edit)+" again", next)
}

// omitStatement applies a new unit with unchanged projections, for which the CLI must ask which version is meant.
func (r *rollbacks) omitStatement(ctx context.Context, old, next shop.Version) {
	files := next.Files()
	maps.Copy(files, old.Files())
	err := r.cli(ctx, r.write(files), "apply", "--yes", "-f", ".")
	if err == nil || !strings.Contains(err.Error(), "schemas:") {
		r.failf("a new unit with unchanged projections ended with error %v, want a request for 'schemas:'", err)
	}
}

// forgetRefunds applies rules that predate the refunds, which the cluster must refuse because a guard checks their total. It
// then states that they are to be ignored, after which the rollback must be accepted.
func (r *rollbacks) forgetRefunds(ctx context.Context, old shop.Version) {
	if r.failed() {
		return
	}
	err := r.cli(ctx, r.write(old.Files()), "apply", "--yes", "-f", ".")
	if err == nil || !strings.Contains(err.Error(), "stop counting") {
		r.failf("a rollback that drops the refunds from a guarded total ended with error %v, want a refusal", err)
		return
	}
	r.must("ignore the refunds", r.cli(ctx, r.write(old.IgnoringRefunds().Files()), "apply", "--yes", "-f", "."))
}

func (r *rollbacks) rollOut(ctx context.Context, summary string, v shop.Version) {
	if r.oneIn(4) {
		r.remove(ctx) // the leader pauses between rounds of wiping, so the release usually comes first
	}
	r.release(ctx, summary, v)
	r.audit(ctx)
	if r.hasEdition {
		r.compareWithNewCluster(ctx)
	}
	r.keepNewest(ctx)
}

// release activates the definitions of a version, and starts its code beside the running code.
func (r *rollbacks) release(ctx context.Context, summary string, v shop.Version) {
	if r.failed() {
		return
	}
	r.announce("%s (%s)", summary, r.route)
	in := instance{r.newDeployment(fmt.Sprintf("schema%d-code", v.Schema()), v.Code()), v}
	r.instances = append(r.instances, in)
	if err := r.activate(ctx, in); err != nil {
		r.report.count(countOrdinaryRefused)
		r.failf("an ordinary release was refused: %v", err)
		return
	}
	r.report.count(countOrdinaryAccepted)
	r.model.Active = v
	if v.Schema() > r.model.Newest.Schema() {
		r.model.Newest = v
	}
}

func (r *rollbacks) activate(ctx context.Context, in instance) error {
	v := in.version
	var commands [][]string
	switch {
	case r.hasEdition:
		if err := r.applyEdition(ctx, v); err != nil {
			return err
		}
	case r.route != atStartup:
		commands = [][]string{{"apply", "--yes", "-f", "."}}
	case v.Schema() > r.model.Newest.Schema():
		for _, kind := range shop.Kinds {
			commands = append(commands, []string{"schema", "put", v.Type(kind), fmt.Sprint(v.Schema()), "-f", v.SchemaFile(kind, v.Schema())})
		}
	}
	folder := r.write(v.Files())
	for _, args := range commands {
		if err := r.cli(ctx, folder, args...); err != nil {
			return err
		}
	}
	if r.route == byFolder {
		return nil
	}
	for _, name := range shop.Projections {
		result := in.do(ctx, app.Command{Op: app.Define, Projection: r.prefix + name, Definition: v.Projection(name)})
		r.tracef("%s defines %s: %s", in.ID, name, result)
		if result != app.OK {
			return errors.New(result)
		}
	}
	return nil
}

// keepNewest stops all code but that of the last release.
func (r *rollbacks) keepNewest(ctx context.Context) {
	for len(r.instances) > 1 {
		r.shutDown(ctx, r.instances[0].deployment)
		r.instances = r.instances[1:]
	}
}

func (r *rollbacks) stop(ctx context.Context) {
	for _, in := range r.instances {
		r.shutDown(ctx, in.deployment)
	}
}

// audit lets the running code test the limits of the rules, and compares all rows with the model.
func (r *rollbacks) audit(ctx context.Context) {
	if r.failed() {
		return
	}
	wallet := r.prefix + "wallet-1"
	atLimit := r.payment(r.prefix+"wallet-2", bank.Withdrawn, r.model.Active.SingleLimit)
	atLimit.Customer = r.fresh("customer")
	aboveLimit := atLimit
	aboveLimit.Customer = r.fresh("customer")
	aboveLimit.Euros++
	aboveTotal := r.payment(r.prefix+"order-1", bank.Withdrawn, max(1, r.model.Allowance("ann")+1))
	deposit := r.payment(wallet, bank.Deposited, bank.Pick(r.random, 0, 10, 20))
	deposit.Method = bank.Pick(r.random, shop.Card, shop.Cheque)
	for _, p := range []shop.Payment{atLimit, aboveLimit, aboveTotal, deposit} {
		r.pay(ctx, bank.Pick(r.random, r.instances...), p)
	}
	for _, in := range r.instances {
		if in.version.Has(shop.Rule) {
			r.pay(ctx, in, r.payment(wallet, bank.Refunded, 2))
		}
		if !r.skipDecisions {
			r.spend(ctx, in, r.payment(wallet, bank.Withdrawn, bank.Pick(r.random, 3, 400)))
		}
	}
	for _, name := range shop.Projections {
		rows, err := r.rows(ctx, r.subject, name)
		r.must("read "+name, err)
		r.expect("rows of "+name, fmt.Sprint(rows), fmt.Sprint(r.model.Rows(name)))
	}
}

func (r *rollbacks) rows(ctx context.Context, c *cluster, projection string) (map[string]shop.Row, error) {
	rows := map[string]shop.Row{}
	for row, err := range c.client.Rows(ctx, r.prefix+projection, client.RowsOptions{}) {
		if err != nil {
			return nil, err
		}
		if row.Failed != nil {
			return nil, fmt.Errorf("row %s has stopped: %s", row.Key, row.Failed.Reason)
		}
		var state shop.Row
		if err := json.Unmarshal(row.State, &state); err != nil {
			return nil, err
		}
		rows[row.Key] = state
	}
	return rows, nil
}

func paymentCommand(op app.Op, p shop.Payment) app.Command {
	fields := map[string]string{"customer": p.Customer, "method": p.Method}
	return app.Command{Op: op, Stream: p.Stream, Kind: p.Kind, Amount: p.Euros, Note: wipedNote, Fields: fields}
}

// predict returns the allowed results of appending a payment, and adds it to the model if it must be accepted.
func (r *rollbacks) predict(p shop.Payment, accepted string) (allowed []string) {
	if !r.model.IsValid(p) {
		return []string{app.SchemaViolation}
	}
	for _, message := range r.model.Rejections(p) {
		allowed = append(allowed, "rejected: "+message)
	}
	if allowed != nil {
		return allowed
	}
	r.model.Append(p)
	return []string{accepted}
}

// pay appends a payment without reading anything, and returns the result.
func (r *rollbacks) pay(ctx context.Context, in instance, p shop.Payment) string {
	if r.failed() {
		return ""
	}
	c := paymentCommand(app.Append, p)
	c.Key = r.fresh("payment")
	got := in.do(ctx, c)
	if !r.model.IsValid(p) && strings.HasPrefix(got, app.SchemaViolation) {
		got = app.SchemaViolation // the model does not predict the explanation
	}
	r.expect(fmt.Sprintf("append %+v by %s", p, in.ID), got, r.predict(p, app.OK)...)
	return got
}

// spend decides on a withdrawal from the wallet's row. Only code that is pinned to another unit may be turned away.
func (r *rollbacks) spend(ctx context.Context, in instance, p shop.Payment) {
	if r.failed() {
		return
	}
	c := paymentCommand(app.Spend, p)
	c.Projection = r.prefix + "wallets"
	c.RowScale = in.version.RowScale()
	what := fmt.Sprintf("decide %+v from the row by %s", p, in.ID)
	got := in.do(ctx, c)
	if strings.HasPrefix(got, app.SchemaUnknown) && !r.model.Active.Serves(in.version) {
		r.tracef("%s: %s", what, got)
		r.report.count("decisions from rows rejected for another unit")
		return
	}
	r.report.count("decisions from rows compared")
	balance := r.model.Balance("wallets", p.Stream)
	if balance < p.Euros {
		r.expect(what, got, fmt.Sprint("0 withdrawals from ", balance))
		return
	}
	r.expect(what, got, r.predict(p, fmt.Sprint("1 withdrawals from ", balance))...)
}

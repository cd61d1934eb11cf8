package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"cairn/internal/launch"
	"cairn/jepsen-lite/releases/app"
	"cairn/jepsen-lite/releases/bank"
	"cairn/jepsen-lite/releases/shop"
)

// These are the values of the flag -editions.
const (
	noEdition   = "none"
	edition2027 = "2027"
)

// applyEdition releases a folder with an edition. The cluster must ask for consent exactly if the model predicts another balance
// for a customer, because that is the only value which a guard reads.
func (r *rollbacks) applyEdition(ctx context.Context, v shop.Version) error {
	folder := r.write(v.Files())
	consent := r.prefix + "customers"
	err := r.cli(ctx, folder, "apply", "--yes", "-f", ".")
	asks := err != nil && strings.Contains(err.Error(), "--accept "+consent)
	if err != nil && !asks {
		return err
	}

	// The model does not know the values of a wrong upcast.
	isPredictable := r.model.Active.Schema() > 0 && !r.model.Newest.HasWrongUpcast()
	if isPredictable {
		after := r.model
		after.Active = v
		sameBalance := func(a, b shop.Row) bool { return a.Balance == b.Balance }
		changes := !maps.EqualFunc(r.model.Rows("customers"), after.Rows("customers"), sameBalance)
		r.expect("the release asks for consent", fmt.Sprint(asks), fmt.Sprint(changes))
	}
	if !asks {
		return nil
	}
	r.report.count("releases that needed consent")
	return r.cli(ctx, folder, "apply", "--yes", "-f", ".", "--accept", consent)
}

// compareWithNewCluster applies the active folder to a new cluster, sends the same payments to both clusters, and demands equal
// verdicts and rows.
func (r *rollbacks) compareWithNewCluster(ctx context.Context) {
	if r.failed() {
		return
	}
	in := r.instances[len(r.instances)-1]
	twin := &cluster{name: strings.ReplaceAll(r.fresh("new"), "_", "-") + "-", programs: r.current, logs: r.evidence}
	dir := filepath.Join(filepath.Dir(r.evidence), twin.name)
	defer func() { r.must("remove the new cluster", os.RemoveAll(dir)) }()
	ports := launch.ManyPorts()
	defer ports.Close()
	defer twin.stop()
	r.must("start a new cluster", twin.start(ctx, ports, dir, 1))
	if r.failed() {
		return
	}
	_, err := twin.cli(ctx, r.write(in.version.Files()), "apply", "--yes", "-f", ".")
	r.must("apply the folder to a new cluster", err)
	code := r.newDeployment("twin-code", in.version.Code())
	code.Nodes = twin.urls
	defer r.shutDown(ctx, code)

	p := r.payment(r.fresh("wallet-twin"), bank.Deposited, 0)
	p.Customer = r.fresh("customer")
	limit := in.version.SingleLimit
	for _, euros := range []int{9, limit + 1, limit, limit, limit} { // the last one exceeds the customer's total
		p.Euros = euros
		c := paymentCommand(app.Append, p)
		c.Key = r.fresh("payment")
		r.expect(fmt.Sprintf("append %+v to a new cluster", p), code.do(ctx, c), r.pay(ctx, in, p))
		p.Kind = bank.Withdrawn
	}
	for name, key := range map[string]string{"wallets": p.Stream, "customers": p.Customer} {
		got, err := r.rows(ctx, twin, name)
		r.must("read "+name+" of the new cluster", err)
		want, err := r.rows(ctx, r.subject, name)
		r.must("read "+name, err)
		r.expect("rows of "+name+" in a new cluster", fmt.Sprint(got), fmt.Sprint(map[string]shop.Row{key: want[key]}))
	}
	r.report.count("folders compared with a new cluster")
}

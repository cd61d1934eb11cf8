package release

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/definitions"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/httpapi/apitest"
)

// format is one version of the shop's payment event.
type format struct {
	typ, field string
	perEuro    int
	schema     string
}

// formats holds versions 1 to 5 of type Paid: euros, an optional field, cents, a renamed field without a downcast, and a
// renamed type in another unit.
var formats = map[int]format{
	1: {"Paid", "amount", 1, `{"schema":{}}`},
	2: {"Paid", "amount", 1, `{"schema":{},"unnamed":1,"upcast":"data","examples":[{"old":{"amount":5,"by":"a"},"new":{"amount":5,"by":"a"}}]}`},
	3: {"Paid", "amount", 100, `{"schema":{},"upcast":"{'amount': data.amount * 100, 'by': data.by, ?'gift': data.?gift, ?'note': data.?note}",
		"downcast":"{'amount': data.amount / 100, 'by': data.by, ?'gift': data.?gift, ?'note': data.?note}",
		"examples":[{"old":{"amount":5,"by":"a"},"new":{"amount":500,"by":"a"}}]}`},
	4: {"Paid", "cents", 100, `{"schema":{},"upcast":"{'cents': data.amount, 'by': data.by, ?'gift': data.?gift, ?'note': data.?note}",
		"examples":[{"old":{"amount":500,"by":"a"},"new":{"cents":500,"by":"a"}}]}`},
	5: {"Settled", "mills", 1000, `{"schema":{},"renamed":"Settled","upcast":"{'mills': data.cents * 10, 'by': data.by, ?'gift': data.?gift}",
		"downcast":"{'cents': data.mills / 10, 'by': data.by, ?'gift': data.?gift}",
		"examples":[{"old":{"cents":500,"by":"a"},"new":{"mills":5000,"by":"a"}}]}`},
}

// total returns a definition for a format that sums payments by key, and limits each to a number of euros.
func total(name, key string, version, limit int) string {
	f := formats[version]
	return fmt.Sprintf(`{"name":%q,"match":{"category":"order"},"key":%q,"init":{"sum":0,"gifts":0},
		"when":{%q:"{'sum': state.sum + event.data.%s, 'gifts': state.gifts + event.data.?gift.orValue(0)}"},
		"guards":{%[3]q:[{"rule":"event.data.%[4]s <= %d"}]}}`, name, key, f.typ, f.field, limit*f.perEuro)
}

// orders returns the usual definition, with a row for each stream.
func orders(version int) string { return total("orders", "event.stream", version, 500) }

// with adds a member to a definition.
func with(definition, member string) string { return "{" + member + "," + definition[1:] }

type shop struct {
	*apitest.Server
	t *testing.T
}

func withShop(t *testing.T, clusterVersion uint32, test func(t *testing.T, s shop)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, shop{apitest.ServeInBubble(t, apitest.NewNodeAt(clusterVersion)), t}) })
}

func (s shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s shop) wantError(err error, part string) {
	s.t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		s.t.Fatalf("got error %v, want one with %q", err, part)
	}
}

// client returns a client that pins a version of Paid, unless that is 0.
func (s shop) client(version int) *client.Client {
	config := client.Config{Nodes: []string{s.URL}, Fixed: true, Transport: s.HTTP1.Transport}
	if version > 0 {
		config.Schemas = map[string]uint32{"Paid": uint32(version)}
	}
	c, err := client.New(config)
	s.must(err)
	return c
}

// apply releases a folder with the schemas up to a version.
func (s shop) apply(version int, projections ...string) error {
	return s.applyFolder(schemasThrough(version), projections...)
}

func schemasThrough(version int) (schemas []string) {
	for n := 1; n <= version; n++ {
		schemas = append(schemas, formats[n].schema)
	}
	return schemas
}

func (s shop) applyFolder(schemas []string, projections ...string) error {
	plan := s.plan(schemas, projections...)
	if hasOpenQuestion(plan) {
		s.t.Error("the plan warns of an unknown version, want it to choose one or to refuse")
	}
	return plan.Apply(s.t.Context(), Progress{Before: func(*Step, bool) error { return nil }, Waiting: func(string) {}})
}

func (s shop) plan(schemas []string, projections ...string) *Plan {
	plan, err := NewPlan(s.t.Context(), s.client(0), s.Store.Machine.ClusterVersion(), s.load(schemas, projections...), Consent{})
	s.must(err)
	return plan
}

func (s shop) load(schemas []string, projections ...string) *definitions.Set {
	dir := s.t.TempDir()
	for folder, files := range map[string][]string{"schemas/Paid": schemas, "projections": projections} {
		s.must(os.MkdirAll(filepath.Join(dir, folder), 0o700))
		for i, content := range files {
			s.must(os.WriteFile(filepath.Join(dir, folder, fmt.Sprint(i+1, ".json")), []byte(content), 0o600))
		}
	}
	set, err := definitions.Load(func(file string) ([][]byte, error) {
		content, err := os.ReadFile(file)
		return [][]byte{content}, err
	}, dir)
	s.must(err)
	return set
}

// define submits a definition as an application does at startup.
func (s shop) define(version int, name, definition string) error {
	_, err := s.client(version).DefineProjection(s.t.Context(), name, []byte(definition))
	s.Store.Enforce()
	return err
}

// pay appends a payment. Its long note makes wiping it worthwhile.
func (s shop) pay(version int, stream, by string, euros int, moreFields string) apitest.Answer {
	f := formats[version]
	body := fmt.Sprintf(`{"type":%q,"data":{%q:%d,"by":%q,"note":%q%s}}`, f.typ, f.field, euros*f.perEuro, by, strings.Repeat("n", 600), moreFields)
	return s.Post(fmt.Sprintf("/v1/streams/%s/events?schema=Paid:%d", stream, version), body)
}

func (s shop) wantSum(name, key string, sum int) {
	s.t.Helper()
	s.Get("/v1/projections/"+name+"/rows/"+key).Check(s.t, 200, fmt.Sprintf(`"sum":%d}`, sum))
}

func (s shop) commit(c event.Command, err error) {
	s.t.Helper()
	s.must(err)
	outcomes, err := s.Store.Apply(s.Store.Now(), c)
	s.must(err)
	if !outcomes[0].OK() {
		s.t.Fatalf("got outcome %+v, want success", outcomes[0])
	}
}

// wipe replaces the payloads of all deleted events with their extracts.
func (s shop) wipe() {
	s.t.Helper()
	found, err := removal.FindPermitCandidates(s.t.Context(), s.Store.Machine, 0, s.Store.Last(), time.Hour)
	s.must(err)
	if len(found.BlockedByProjection) > 0 {
		s.t.Fatalf("projections hold payloads: %v", found.BlockedByProjection)
	}
	commands, err := found.ExtractCommands()
	s.must(err)
	for _, c := range commands {
		s.commit(c, nil)
	}
	if len(found.Positions) > 0 {
		s.commit(found.PermitCommand())
	}
}

func (s shop) erase(position uint64) {
	s.t.Helper()
	s.Post("/v1/erasures", fmt.Sprintf(`{"positions":[%d],"reason":"r"}`, position)).Check(s.t, 202)
	m := s.Store.Machine
	for _, g := range m.Catalog().Erasing() {
		s.commit(rows.EraseCommand(s.t.Context(), m, m.Catalog(), g))
	}
	s.Store.Enforce()
}

func (s shop) upgrade() {
	s.commit(event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionNewest}))
}

// Package monitoring holds Prometheus alerts and a Grafana dashboard. Its test parses them with those projects'
// libraries, and checks that a running node exports every metric that they query.
package monitoring

import (
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	dataquery "github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
)

// scraped are the labels that Prometheus adds.
var scraped = []string{"job", "instance", "le"}

// template finds the labels in the text of an alert or a legend.
var template = regexp.MustCompile(`{{\s*(?:\$labels\.)?([a-z_]+)\s*}}`)

func TestMonitoring(t *testing.T) {
	n := startNode(t)
	n.must(http.MethodPut, "/v1/projections/all", `{"match":{"category":"a"},"init":{"n":0},"when":{"T":"{'n': state.n + 1}"}}`)
	n.must(http.MethodPut, "/v1/groups/all", `{}`)
	n.must(http.MethodPost, "/v1/streams/a-1/events", `{"type":"T"}`)
	n.must(http.MethodPost, "/v1/backups", `{}`)
	var there series
	n.await("the leader has seen itself", func() bool { there = n.series(); return len(there["cairn_member_alive"]) > 0 })
	t.Run("alerts", func(t *testing.T) { checkAlerts(t, there) })
	t.Run("dashboard", func(t *testing.T) { checkDashboard(t, there) })
	t.Run("what is not there", func(t *testing.T) {
		for _, expr := range []string{
			"cairn_none", "sum by (job) (rate(cairn_none[5m]))", `cairn_leader{member="a"}`, `cairn_member_alive{role="king"}`,
			`cairn_http_appends_total{outcome=~"timeout|late"}`, "sum by (member) (cairn_leader)", "cairn_leader and on (member) cairn_leader", "sum(",
		} {
			if faults, _ := there.faults(expr); len(faults) == 0 {
				t.Errorf("%s: no fault is found", expr)
			}
		}
	})
}

// readRules reads the alerting and recording rules.
func readRules(t *testing.T) []rulefmt.Rule {
	t.Helper()
	groups, errs := rulefmt.ParseFile("alerts.yaml", false, model.LegacyValidation, parser.NewParser(parser.Options{}), slog.New(slog.DiscardHandler))
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	return groups.Groups[0].Rules
}

func checkAlerts(t *testing.T, there series) {
	there = maps.Clone(there)
	there["up"] = []labels.Labels{labels.FromStrings(model.MetricNameLabel, "up")} // Prometheus adds this metric for every target
	for _, rule := range readRules(t) {
		if rule.Record != "" {
			for _, one := range there[strings.Replace(rule.Record, ":", "_", 1)] {
				there[rule.Record] = append(there[rule.Record], labels.NewBuilder(one).Set(model.MetricNameLabel, rule.Record).Labels())
			}
			there.check(t, rule.Record, rule.Expr, "")
			continue
		}
		there.check(t, rule.Alert, rule.Expr, rule.Annotations["summary"])
		page, heading, _ := strings.Cut(rule.Annotations["runbook"], "#")
		text, err := os.ReadFile(filepath.Join("..", "..", page))
		if err != nil || rule.Annotations["summary"] == "" || heading != strings.ToLower(rule.Alert) || !strings.Contains(string(text), "\n### "+rule.Alert+"\n") {
			t.Errorf("%s: it has no summary, or no place in %q: %v", rule.Alert, page, err)
		}
	}
}

func checkDashboard(t *testing.T, there series) {
	file, err := os.ReadFile("dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	// Strict decoding rejects unknown fields. On success, it returns a non-nil error with an empty message.
	cog.NewRuntime().RegisterDataqueryVariant(dataquery.VariantConfig())
	//lint:ignore SA1019 every Grafana imports this form, and only new ones the next
	if err := new(dashboard.Dashboard).UnmarshalJSONStrict(file); err != nil && err.Error() != "" {
		t.Fatal(err)
	}
	var d struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr, LegendFormat string }
		}
		Templating struct {
			List []struct{ Name, Query string }
		}
	}
	if err := json.Unmarshal(file, &d); err != nil {
		t.Fatal(err)
	}
	for _, v := range d.Templating.List {
		if metric, ok := strings.CutPrefix(v.Query, "label_values("); ok {
			there.check(t, v.Name, strings.Split(metric, ",")[0], "")
		}
	}
	for _, p := range d.Panels {
		if len(p.Targets) == 0 {
			t.Errorf("%s: it asks for nothing", p.Title)
		}
		for _, query := range p.Targets {
			there.check(t, p.Title, strings.ReplaceAll(query.Expr, "$__rate_interval", "5m"), query.LegendFormat)
		}
	}
}

// check fails the test if expr uses a metric or label that the node does not export, or if the template text uses a label
// that the result lacks.
func (s series) check(t *testing.T, name, expr, text string) {
	t.Helper()
	faults, has := s.faults(expr)
	for _, fault := range faults {
		t.Errorf("%s: %s\n%s", name, fault, expr)
	}
	for _, label := range template.FindAllStringSubmatch(text, -1) {
		if !slices.Contains(has, label[1]) {
			t.Errorf("%s: %s\nhas no label %s", name, expr, label[1])
		}
	}
}

// faults returns an error message for each unknown metric or label in expr, and the labels that its result can have.
func (s series) faults(expr string) (faults, has []string) {
	tree, err := parser.NewParser(parser.Options{}).ParseExpr(expr)
	if err != nil {
		return []string{err.Error()}, nil
	}
	has = slices.Clone(scraped)
	grouped := []string{}
	parser.Inspect(tree, func(node parser.Node, _ []parser.Node) error {
		switch node := node.(type) {
		case *parser.VectorSelector:
			for _, m := range node.LabelMatchers {
				if !s.meets(node.Name, m) {
					faults = append(faults, "there is no "+node.Name+" with "+m.String())
				}
			}
			for _, one := range s[node.Name] {
				one.Range(func(l labels.Label) { has = append(has, l.Name) })
			}
		case *parser.AggregateExpr:
			grouped = append(grouped, node.Grouping...)
		case *parser.BinaryExpr:
			if node.VectorMatching != nil {
				grouped = append(grouped, node.VectorMatching.MatchingLabels...)
			}
		}
		return nil
	})
	for _, label := range grouped {
		if !slices.Contains(has, label) {
			faults = append(faults, "nothing has the label "+label)
		}
	}
	return faults, has
}

// meets reports whether the named metric has a series for each label value that m lists.
func (s series) meets(name string, m *labels.Matcher) bool {
	if slices.Contains(scraped, m.Name) {
		return true
	}
	values := m.SetMatches()
	if m.Type == labels.MatchEqual {
		values = []string{m.Value}
	}
	for _, value := range values {
		if !slices.ContainsFunc(s[name], func(one labels.Labels) bool { return one.Get(m.Name) == value }) {
			return false
		}
	}
	return slices.ContainsFunc(s[name], func(one labels.Labels) bool { return m.Matches(one.Get(m.Name)) })
}

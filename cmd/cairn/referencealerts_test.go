package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// alertRule is a rule in alerts.yaml. Recording rules have no Alert.
type alertRule struct {
	Alert, Expr, For    string
	Labels, Annotations map[string]string
}

// The last section of docs/watch.md must match the alert descriptions. `make generate` rewrites that section and keeps
// the text above it.
func TestReference_Alerts(t *testing.T) {
	var file struct {
		Groups []struct {
			Rules []alertRule
		}
	}
	if err := yaml.Unmarshal([]byte(readText(t, "../../deploy/monitoring/alerts.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	const page, heading = "../../docs/watch.md", "\n## Alerts\n"
	intro, _, _ := strings.Cut(readText(t, page), heading)
	var b strings.Builder
	b.WriteString(intro + heading)
	b.WriteString("\nEach entry ends with its rule from [alerts.yaml](../deploy/monitoring/alerts.yaml), where you can change the thresholds.\n" +
		"Names that start with `cairn:` are recording rules, which keep the leader's last values during a leader change.\n")
	for _, rule := range file.Groups[0].Rules {
		if rule.Alert == "" {
			continue
		}
		if rule.Annotations["description"] == "" {
			t.Errorf("%s has no description that says what to do", rule.Alert)
		}
		if audience := rule.Labels["audience"]; audience != "operators" && audience != "developers" {
			t.Errorf("the label audience of %s = %q, want operators or developers", rule.Alert, audience)
		}
		writeAlert(&b, rule)
	}
	checkGenerated(t, page, b.String())
}

// writeAlert writes the runbook entry of an alert: its notification, the advice, and when it fires.
func writeAlert(b *strings.Builder, rule alertRule) {
	fmt.Fprintf(b, "\n### %s\n\n", rule.Alert)
	fmt.Fprintf(b, "> %s\n\n", annotationAsMarkdown(rule.Annotations["summary"]))
	fmt.Fprintf(b, "%s\n\n", annotationAsMarkdown(rule.Annotations["description"]))
	when := "as soon as this condition holds"
	if rule.For != "" {
		when = "when this condition has held for `" + rule.For + "`"
	}
	fmt.Fprintf(b, "This **%s** alert for %s fires %s:\n\n```promql\n%s\n```\n", rule.Labels["severity"], rule.Labels["audience"], when, rule.Expr)
}

var (
	labelVariable = regexp.MustCompile(`\{\{ \$labels\.(\w+) \}\}`)
	valueVariable = regexp.MustCompile(`\{\{ \$value[^}]*\}\}`)
	quotedCommand = regexp.MustCompile(`'(cairn [^']+)'`)
	manualPage    = regexp.MustCompile(`docs/([a-z-]+\.md(?:#[a-z-]+)?)`)
)

// annotationAsMarkdown replaces template variables with placeholders such as INSTANCE, and marks up commands and links.
func annotationAsMarkdown(text string) string {
	text = labelVariable.ReplaceAllStringFunc(text, func(variable string) string {
		return strings.ToUpper(labelVariable.ReplaceAllString(variable, "$1"))
	})
	text = valueVariable.ReplaceAllString(text, "N")
	text = quotedCommand.ReplaceAllString(text, "`$1`")
	return manualPage.ReplaceAllString(text, "[$1]($1)")
}

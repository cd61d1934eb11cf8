package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// The last section of docs/watch.md must match the alert descriptions. `make generate` rewrites that section and keeps
// the text above it.
func TestReference_Alerts(t *testing.T) {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert               string
				Labels, Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal([]byte(readText(t, "../../deploy/monitoring/alerts.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	link := regexp.MustCompile(`docs/([a-z-]+\.md(?:#[a-z-]+)?)`)
	const page, heading = "../../docs/watch.md", "\n## Alerts\n"
	intro, _, _ := strings.Cut(readText(t, page), heading)
	var b strings.Builder
	b.WriteString(intro + heading)
	for _, rule := range file.Groups[0].Rules {
		if rule.Alert == "" {
			continue
		}
		description := rule.Annotations["description"]
		if description == "" {
			t.Errorf("%s has no description that says what to do", rule.Alert)
		}
		fmt.Fprintf(&b, "\n### %s\n\n(%s) %s %s\n", rule.Alert, rule.Labels["severity"], alertCondition(rule.Annotations["summary"]),
			link.ReplaceAllString(description, "[$1]($1)"))
	}
	checkGenerated(t, page, b.String())
}

// alertCondition returns the first sentence of an alert's summary, with placeholders such as INSTANCE for its template variables.
func alertCondition(summary string) string {
	first, _, _ := strings.Cut(strings.TrimSuffix(summary, "."), ". ")
	label := regexp.MustCompile(`\{\{ \$labels\.(\w+) \}\}`)
	first = label.ReplaceAllStringFunc(first, func(s string) string { return strings.ToUpper(label.ReplaceAllString(s, "$1")) })
	return strings.ReplaceAll(first, "{{ $value }}", "N") + "."
}

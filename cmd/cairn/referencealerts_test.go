package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

const watchHead = "# Alerts and metrics\n\n" +
	"Generated from [alerts.yaml](../deploy/monitoring/alerts.yaml). [Set up Prometheus](../deploy/README.md#prometheus-and-grafana) to get them.\n\n" +
	"## Metrics\n\nEach node lists its metrics, with what they mean:\n\n" +
	"```sh\ncurl -s http://127.0.0.1:7010/metrics | grep '^# HELP cairn_'\n```\n\n## Alerts\n"

// docs/watch.md says what the alerts say themselves: `make generate` writes it.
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
	link := regexp.MustCompile(`docs/([a-z]+\.md(?:#[a-z-]+)?)`)
	var b strings.Builder
	b.WriteString(watchHead)
	for _, rule := range file.Groups[0].Rules {
		if rule.Alert == "" {
			continue
		}
		description := rule.Annotations["description"]
		if description == "" {
			t.Errorf("%s has no description that says what to do", rule.Alert)
		}
		fmt.Fprintf(&b, "\n### %s\n\n(%s) %s\n", rule.Alert, rule.Labels["severity"], link.ReplaceAllString(description, "[$1]($1)"))
	}
	checkGenerated(t, "../../docs/watch.md", b.String())
}

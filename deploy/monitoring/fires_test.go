package monitoring

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Each alert fires on time and not earlier. promtool simulates the time series in alerts.test.yaml.
func TestAlerts_Fire(t *testing.T) {
	cases, err := os.ReadFile("alerts.test.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, rule := range readRules(t) {
		if rule.Alert != "" && !strings.Contains(string(cases), `{labels: '{alertname="`+rule.Alert+`"`) {
			t.Errorf("nothing in alerts.test.yaml has %s fire", rule.Alert)
		}
	}
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("SKIPPED: no promtool; it is in Debian's package prometheus")
	}
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", "alerts.test.yaml").CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}

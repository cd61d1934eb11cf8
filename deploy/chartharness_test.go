package deploy

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// objects is the content of a mock Kubernetes cluster, by resource and name, such as "secrets/orders-cairn".
type objects map[string]any

// kinds lists what the chart creates or looks up, by the path of its API group.
var kinds = map[string][]string{
	"/api/v1":                        {"Secret", "Service", "Pod"},
	"/apis/apps/v1":                  {"StatefulSet"},
	"/apis/policy/v1":                {"PodDisruptionBudget"},
	"/apis/monitoring.coreos.com/v1": {"PodMonitor", "PrometheusRule"},
}

// get returns the API server's response for a path, or nil if nothing is there.
func (o objects) get(url string) any {
	switch url {
	case "/version":
		return map[string]string{"major": "1", "minor": "34", "gitVersion": "v1.34.0"}
	case "/api":
		return meta.APIVersions{Versions: []string{"v1"}}
	case "/apis":
		var list meta.APIGroupList
		for prefix := range kinds {
			if version, ok := strings.CutPrefix(prefix, "/apis/"); ok {
				list.Groups = append(list.Groups, meta.APIGroup{Name: path.Dir(version), Versions: []meta.GroupVersionForDiscovery{{GroupVersion: version, Version: "v1"}}})
			}
		}
		return list
	case "/api/v1/namespaces/shop/secrets":
		return map[string]any{"apiVersion": "v1", "kind": "SecretList", "items": []any{}}
	}
	if names, ok := kinds[url]; ok {
		list := meta.APIResourceList{GroupVersion: strings.SplitN(url, "/", 3)[2]}
		for _, kind := range names {
			list.APIResources = append(list.APIResources, meta.APIResource{Name: strings.ToLower(kind) + "s", Kind: kind, Namespaced: true})
		}
		return list
	}
	_, name, _ := strings.Cut(url, "/namespaces/shop/")
	return o[name]
}

// template renders a chart with a connection to the mock cluster.
func (o objects) template(t *testing.T, chart string, flags ...string) (manifest []byte, messages string, err error) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := o.get(r.URL.Path)
		if response == nil {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(response); err != nil {
			t.Errorf("respond to %s: %v", r.URL.Path, err)
		}
	}))
	defer server.Close()
	config := filepath.Join(t.TempDir(), "kubeconfig")
	const format = `{current-context: mock, contexts: [{name: mock, context: {cluster: mock}}], clusters: [{name: mock, cluster: {server: %q}}]}`
	if err := os.WriteFile(config, fmt.Appendf(nil, format, server.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	connect := []string{"--kubeconfig", config, "--dry-run=server", "--disable-openapi-validation", "--take-ownership"}
	return templateOffline(t, chart, append(connect, flags...)...)
}

// templateOffline renders a chart as the release "orders" in the namespace "shop". Unless the flags connect it, Helm uses no cluster.
func templateOffline(t *testing.T, chart string, flags ...string) (manifest []byte, messages string, err error) {
	t.Helper()
	if _, err := exec.LookPath("helm"); err != nil {
		t.Skip("SKIPPED: no helm; scripts/chart.sh installs it and runs this test")
	}
	args := append([]string{"template", "orders", chart, "--namespace", "shop", "--kube-version", "1.34.0"}, flags...)
	var stderr strings.Builder
	helm := exec.CommandContext(t.Context(), "helm", args...)
	helm.Env = []string{"HOME=" + t.TempDir()} // the developer's variables could point Helm at a real cluster
	helm.Stderr = &stderr
	manifest, err = helm.Output()
	return manifest, stderr.String(), err
}

func (o objects) render(t *testing.T, flags ...string) manifests {
	t.Helper()
	manifest, messages, err := o.template(t, "chart", flags...)
	if err != nil {
		t.Fatalf("helm template: %v: %s", err, messages)
	}
	return decode(t, manifest)
}

// template renders the chart for an empty cluster.
func template(t *testing.T, flags ...string) (manifest []byte, messages string, err error) {
	t.Helper()
	return objects{}.template(t, "chart", flags...)
}

func render(t *testing.T, flags ...string) manifests {
	t.Helper()
	return objects{}.render(t, flags...)
}

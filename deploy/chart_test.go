package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
)

func TestChart_SecureByDefault(t *testing.T) {
	m := render(t, "--set", "tls.extraNames={192.0.2.1,2001:db8::1,db.example}")
	checkParts(t, m)
	node := m.set.Spec.Template.Spec.Containers[0]
	for name, want := range map[string]string{"CAIRN_AUTH": "true", "CAIRN_ADVERTISE_RAFT": "$(POD).orders-cairn-nodes:7071"} {
		if got := value(node, name); got != want {
			t.Errorf("%s = %q, want %q", name, got, want)
		}
	}
	for _, probe := range []*core.Probe{node.StartupProbe, node.LivenessProbe, node.ReadinessProbe} {
		if got := probe.HTTPGet.Scheme; got != core.URISchemeHTTPS {
			t.Errorf("scheme of the probe of %s = %q, want HTTPS", probe.HTTPGet.Path, got)
		}
	}
	i := slices.IndexFunc(m.secrets, func(s core.Secret) bool { return s.Name == "orders-cairn-tls" })
	if i < 0 {
		t.Fatal("the Secret orders-cairn-tls is missing")
	}
	files := m.secrets[i].Data
	pair, err := tls.X509KeyPair(files["tls.crt"], files["tls.key"])
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(files["ca.crt"])
	advertised := strings.NewReplacer("$(POD)", "orders-cairn-4", "$(NAMESPACE)", "shop").Replace(value(node, "CAIRN_ADVERTISE"))
	for _, name := range []string{advertised, "orders-cairn", "orders-cairn.shop.svc.cluster.local", "127.0.0.1", "192.0.2.1", "2001:db8::1", "db.example"} {
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{DNSName: name, Roots: roots}); err != nil {
			t.Errorf("got %v, want a certificate for %s", err, name)
		}
	}
}

// Each string in testdata/values.yaml that starts with "my-" reaches the resources.
func TestChart_Values(t *testing.T) {
	flags := []string{"--values", "testdata/values.yaml", "--set-file", "prometheus.rules=monitoring/alerts.yaml"}
	manifest, messages, err := template(t, flags...)
	if err != nil {
		t.Fatalf("helm template: %v: %s", err, messages)
	}
	m := decode(t, manifest)
	checkParts(t, m)
	if len(m.secrets) != 0 || len(m.monitoring) != 2 {
		t.Errorf("got %d Secrets and %v, want no Secret, a PodMonitor and a PrometheusRule", len(m.secrets), m.monitoring)
	}
	checkNamespaces(t, manifest)
	values, err := os.ReadFile("testdata/values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range append(regexp.MustCompile(`my-\w+`).FindAllString(string(values), -1), "77Gi", "9Gi", "replicas: 5", "DoNotSchedule", "LoadBalancer", "CairnNoLeader") {
		if !strings.Contains(string(manifest), want) {
			t.Errorf("the resources lack %s", want)
		}
	}
}

func TestChart_SingleMachine(t *testing.T) {
	if got := render(t, "--set", "singleMachine=true").set.Spec.Template.Spec.Affinity; got != nil {
		t.Errorf("affinity = %v, want none", got)
	}
	got := render(t, "--set", "singleMachine=true", "--values", "testdata/values.yaml").set.Spec.Template.Spec.Affinity
	if got == nil || got.NodeAffinity == nil || got.PodAntiAffinity != nil {
		t.Errorf("affinity = %v, want only the node affinity", got)
	}
}

func TestChart_PlatformAssignsIDs(t *testing.T) {
	got := render(t, "--set", "platformAssignsIDs=true").set.Spec.Template.Spec.SecurityContext
	if got.RunAsUser != nil || got.RunAsGroup != nil || got.FSGroup != nil {
		t.Errorf("security context = %v, want no IDs", got)
	}
}

func TestChart_PrometheusLabels(t *testing.T) {
	got, messages, err := template(t, "--values", "testdata/values.yaml", "--set", "prometheus.labels.app=kp", "--show-only", "templates/prometheus.yaml")
	if err != nil || !strings.Contains(string(got), `"app":"kp"`) {
		t.Errorf("got %s (%v, %q), want the label app=kp", got, err, messages)
	}
}

func TestChart_BadValues(t *testing.T) {
	for setting, want := range map[string]string{
		"env.A=$(B),env.B=$(A)":         "circular",
		"resources.requests.memory=3Gi": "resources.limits.memory",
		"image.tag=sha256:ab":           "VERSION@sha256",
		"image.repository=r@sha256:ab":  "VERSION@sha256",
		"replicas=2":                    "replicas",
		"archive.ulr=s3://a":            "ulr",
		"archive.url=gs://a":            "url",
		"tls.enabled=false":             "auth.enabled=false",
		"prometheus.enabled=true":       "prometheus.tokenSecret",
	} {
		if _, messages, err := template(t, "--set", setting); err == nil || !strings.Contains(messages, want) {
			t.Errorf("--set %s: got %v and %q, want an error that names %s", setting, err, messages, want)
		}
	}
}

func checkNamespaces(t *testing.T, manifest []byte) {
	t.Helper()
	got, want := strings.Count(string(manifest), `namespace: "shop"`), strings.Count(string(manifest), "\nkind: ")
	if got != want {
		t.Errorf("got %d resources with a namespace, want %d", got, want)
	}
}

func TestChart_Env(t *testing.T) {
	var got []string
	for _, v := range render(t, "--set", "env.CAIRN_ZONE=$(Z),env.Z=a,env.POD=$(CAIRN_ZONE)").set.Spec.Template.Spec.Containers[0].Env {
		if slices.Contains([]string{"Z", "CAIRN_ZONE", "POD", "CAIRN_ID"}, v.Name) {
			got = append(got, v.Name+"="+v.Value)
		}
	}
	want := []string{"Z=a", "CAIRN_ZONE=$(Z)", "POD=$(CAIRN_ZONE)", "CAIRN_ID=$(POD)"}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestChart_RequestsFollowLimits(t *testing.T) {
	for limit, want := range map[string]string{"memory=1Gi": "500m 1Gi", "memory=2G": "500m 2G", "cpu=0.25": "250m 2Gi", "cpu=2": "500m 2Gi"} {
		requests := render(t, "--set", "resources.limits."+limit).set.Spec.Template.Spec.Containers[0].Resources.Requests
		if got := requests.Cpu().String() + " " + requests.Memory().String(); got != want {
			t.Errorf("limit %s: got the requests %s, want %s", limit, got, want)
		}
	}
}

func TestChart_PrometheusCA(t *testing.T) {
	for setting, want := range map[string]string{"prometheus.caKey=": "key: tls.crt", "prometheus.caKey=ca.crt": "key: ca.crt", "tls.existingSecret=": "key: ca.crt"} {
		got, messages, err := template(t, "--values", "testdata/values.yaml", "--set", setting, "--show-only", "templates/prometheus.yaml")
		if err != nil || !strings.Contains(string(got), want) {
			t.Errorf("--set %s: got %s (%v, %q), want %s", setting, got, err, messages, want)
		}
	}
}

func TestChart_Aliases(t *testing.T) {
	parent := t.TempDir()
	if err := os.CopyFS(parent+"/charts/cairn", os.DirFS("chart")); err != nil {
		t.Fatal(err)
	}
	const chart = `{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [{name: cairn, version: "*", alias: a}, {name: cairn, version: "*", alias: b}]}`
	if err := os.WriteFile(parent+"/Chart.yaml", []byte(chart), 0o600); err != nil {
		t.Fatal(err)
	}
	manifest, messages, err := objects{}.template(t, parent)
	if err != nil {
		t.Fatalf("helm template: %v: %s", err, messages)
	}
	checkNamespaces(t, manifest)
	got := regexp.MustCompile(`serviceName: .*`).FindAllString(string(manifest), -1)
	want := []string{"serviceName: orders-a-nodes", "serviceName: orders-b-nodes"}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

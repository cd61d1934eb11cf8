// Package deploy holds the Kubernetes manifests. Its test decodes them with the Kubernetes API types, rejecting unknown
// fields. It also checks that the resources refer to each other correctly and that cairn-node accepts the settings.
package deploy

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"

	"cairn/internal/testutil/testbin"
)

// manifests holds the decoded Kubernetes resources, by kind.
type manifests struct {
	services   []core.Service
	budget     policy.PodDisruptionBudget
	set        apps.StatefulSet
	secrets    []core.Secret
	monitoring []string // the kinds of the Prometheus Operator's resources
}

func read(t *testing.T) manifests {
	t.Helper()
	file, err := os.ReadFile("kubernetes.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return decode(t, file)
}

func decode(t *testing.T, file []byte) (m manifests) {
	t.Helper()
	for _, document := range bytes.Split(file, []byte("\n---\n")) {
		var kind meta.TypeMeta
		if err := yaml.Unmarshal(document, &kind); err != nil {
			t.Fatal(err)
		}
		var into any
		switch kind.APIVersion + " " + kind.Kind {
		case "v1 Service":
			m.services = append(m.services, core.Service{})
			into = &m.services[len(m.services)-1]
		case "policy/v1 PodDisruptionBudget":
			into = &m.budget
		case "apps/v1 StatefulSet":
			into = &m.set
		case "v1 Secret":
			m.secrets = append(m.secrets, core.Secret{})
			into = &m.secrets[len(m.secrets)-1]
		case "monitoring.coreos.com/v1 PodMonitor", "monitoring.coreos.com/v1 PrometheusRule":
			m.monitoring = append(m.monitoring, kind.Kind)
			continue
		default:
			t.Fatalf("there is a %+v, which nobody checks", kind)
		}
		if err := yaml.UnmarshalStrict(document, into); err != nil {
			t.Errorf("%s: %v", kind.Kind, err)
		}
	}
	return m
}

func TestKubernetes_PartsFindEachOther(t *testing.T) { checkParts(t, read(t)) }

// checkParts checks that every selector matches the pods, and that every referenced port and volume is defined.
func checkParts(t *testing.T, m manifests) {
	pod := m.set.Spec.Template
	node := pod.Spec.Containers[0]
	selects := func(what string, s *meta.LabelSelector) {
		selector, err := meta.LabelSelectorAsSelector(s)
		if err != nil || selector.Empty() || !selector.Matches(labels.Set(pod.Labels)) {
			t.Errorf("%s does not choose the pods: %v, %v", what, selector, err)
		}
	}
	selects("the set", m.set.Spec.Selector)
	selects("the budget", m.budget.Spec.Selector)
	selects("the spread", pod.Spec.TopologySpreadConstraints[0].LabelSelector)
	selects("the anti-affinity", pod.Spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution[0].LabelSelector)
	port := func(what, name string, protocol core.Protocol) {
		if !slices.ContainsFunc(node.Ports, func(p core.ContainerPort) bool {
			return p.Name == name && (p.Protocol == protocol || p.Protocol == "" && protocol == core.ProtocolTCP)
		}) {
			t.Errorf("%s goes to port %q, which the container does not have", what, name)
		}
	}
	found := false
	for _, s := range m.services {
		selects("service "+s.Name, &meta.LabelSelector{MatchLabels: s.Spec.Selector})
		for _, p := range s.Spec.Ports {
			protocol := p.Protocol
			if protocol == "" {
				protocol = core.ProtocolTCP
			}
			port("service "+s.Name, p.TargetPort.StrVal, protocol)
		}
		found = found || s.Name == m.set.Spec.ServiceName && s.Spec.ClusterIP == core.ClusterIPNone && s.Spec.PublishNotReadyAddresses
	}
	if !found || m.set.Spec.PodManagementPolicy != apps.ParallelPodManagement {
		t.Error("nodes that are not ready yet can't find each other, so none ever is")
	}
	for what, probe := range map[string]*core.Probe{"start": node.StartupProbe, "life": node.LivenessProbe, "readiness": node.ReadinessProbe} {
		port("the probe of its "+what, probe.HTTPGet.Port.StrVal, core.ProtocolTCP)
	}
	for _, probe := range []*core.Probe{node.StartupProbe, node.LivenessProbe} {
		if got := probe.HTTPGet.Path; got != "/healthz" {
			t.Errorf("a probe that restarts the node uses %s, want /healthz, which succeeds while the node catches up", got)
		}
	}
	var volumes []string
	for _, v := range pod.Spec.Volumes {
		volumes = append(volumes, v.Name)
	}
	for _, claim := range m.set.Spec.VolumeClaimTemplates {
		volumes = append(volumes, claim.Name)
	}
	for _, mount := range node.VolumeMounts {
		if !slices.Contains(volumes, mount.Name) {
			t.Errorf("there is no volume %q", mount.Name)
		}
		volumes = slices.DeleteFunc(volumes, func(v string) bool { return v == mount.Name })
	}
	if len(volumes) > 0 {
		t.Errorf("volumes %q are not used", volumes)
	}
	for _, name := range []string{"CAIRN_DATA", "CAIRN_SECRET_FILE"} {
		if !slices.ContainsFunc(node.VolumeMounts, func(v core.VolumeMount) bool { return strings.HasPrefix(value(node, name), v.MountPath+"/") }) {
			t.Errorf("%s is %q, which is on no volume", name, value(node, name))
		}
	}
}

func value(c core.Container, name string) string {
	for _, v := range c.Env {
		if v.Name == name {
			return v.Value
		}
	}
	return ""
}

// cairn-node recognizes the manifest's environment variables and accepts their values, whatever addresses the pods have.
func TestKubernetes_Settings(t *testing.T) {
	program := filepath.Join(t.TempDir(), "cairn-node")
	if err := testbin.Node(program); err != nil {
		t.Fatal(err)
	}
	help, err := exec.CommandContext(t.Context(), program, "-help").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range []string{"10.0.0.7", "fd00::7"} {
		checkSettings(t, program, string(help), address)
	}
}

func checkSettings(t *testing.T, program, help, address string) {
	t.Helper()
	node := read(t).set.Spec.Template.Spec.Containers[0]
	fields := strings.NewReplacer("$(POD)", "cairn-0", "$(NAMESPACE)", "default", "$(POD_IP)", address)
	// With -check, cairn-node validates its settings and probes a missing socket instead of starting a node.
	check := exec.CommandContext(t.Context(), program, "-check", "-http", "unix:"+filepath.Join(t.TempDir(), "none"))
	check.Env = []string{}
	for _, v := range node.Env {
		setting, ours := strings.CutPrefix(v.Name, "CAIRN_")
		if !ours {
			continue
		}
		flag := regexp.MustCompile(`(?m)^  -` + strings.ToLower(strings.ReplaceAll(setting, "_", "-")) + ` `)
		if !flag.MatchString(help) {
			t.Errorf("cairn-node has no setting %s", v.Name)
		}
		given := fields.Replace(v.Value)
		if strings.Contains(given, "$") {
			t.Errorf("%s is %q, and nothing says what that stands for", v.Name, v.Value)
		}
		check.Env = append(check.Env, v.Name+"="+given)
	}
	out, err := check.CombinedOutput()
	if exit := (*exec.ExitError)(nil); !errors.As(err, &exit) || exit.ExitCode() != 1 || !strings.Contains(string(out), "no node responds") {
		t.Errorf("cairn-node refuses its settings: %v, %s", err, out)
	}
}

package deploy

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	"sigs.k8s.io/yaml"

	"cairn/internal/testutil/testbin"
)

// push.yaml is a valid Kubernetes manifest, its pods refer to their secret correctly, and cairn accepts its arguments.
func TestPush(t *testing.T) {
	file, err := os.ReadFile("push.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var d apps.Deployment
	if err := yaml.UnmarshalStrict(file, &d); err != nil {
		t.Fatal(err)
	}
	pod := d.Spec.Template
	c := pod.Spec.Containers[0]
	if d.Spec.Selector.MatchLabels["app"] != pod.Labels["app"] || c.VolumeMounts[0].Name != pod.Spec.Volumes[0].Name {
		t.Error("the deployment does not choose its pods, or a volume is missing")
	}
	dir := t.TempDir()
	program, secret := filepath.Join(dir, "cairn"), filepath.Join(dir, "secret")
	if err := testbin.Cairn(program); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(secret, []byte("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	line := strings.ReplaceAll(strings.Join(c.Args, "\n"), c.VolumeMounts[0].MountPath+"/secret", secret)
	// With valid arguments, the command fails only because no node is listening.
	push := exec.CommandContext(t.Context(), program, strings.Split(line, "\n")...)
	push.Env = []string{"CAIRN_NODE=unix:" + filepath.Join(dir, "none")}
	out, err := push.CombinedOutput()
	if exit := (*exec.ExitError)(nil); !errors.As(err, &exit) || exit.ExitCode() != 1 || !strings.Contains(string(out), "no node responds") {
		t.Errorf("cairn refuses its arguments: %v, %s", err, out)
	}
}

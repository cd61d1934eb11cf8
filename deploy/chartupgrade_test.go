package deploy

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// installed returns a cluster with the Secrets and the StatefulSet of a default installation.
func installed(t *testing.T) objects {
	t.Helper()
	m := render(t)
	cluster := objects{"statefulsets/orders-cairn": m.set}
	for _, secret := range m.secrets {
		cluster["secrets/"+secret.Name] = secret
	}
	return cluster
}

// withPods returns a copy of the cluster with one pod per letter: r is ready, u is unready, t is terminating and - is missing.
func (o objects) withPods(states string, strategy apps.StatefulSetUpdateStrategyType) objects {
	cluster := maps.Clone(o)
	set := o["statefulsets/orders-cairn"].(apps.StatefulSet)
	set.Spec.Replicas = new(int32(len(states)))
	set.Spec.UpdateStrategy.Type = strategy
	set.Status.ReadyReplicas = int32(strings.Count(states, "r"))
	cluster["statefulsets/orders-cairn"] = set
	for ordinal, state := range states {
		pod := core.Pod{TypeMeta: meta.TypeMeta{APIVersion: "v1", Kind: "Pod"}}
		pod.Name = fmt.Sprintf("orders-cairn-%d", ordinal)
		pod.Status.Conditions = []core.PodCondition{{Type: core.PodReady, Status: core.ConditionTrue}}
		switch state {
		case 'u':
			pod.Status.Conditions[0].Status = core.ConditionFalse
		case 't':
			pod.DeletionTimestamp = new(meta.Now())
		case '-':
			continue
		}
		cluster["pods/"+pod.Name] = pod
	}
	return cluster
}

func TestChart_UpgradeChecks(t *testing.T) {
	const restart = "image.tag=other"
	cluster := installed(t)
	for _, c := range []struct {
		pods     string
		strategy apps.StatefulSetUpdateStrategyType
		setting  string
		refusal  string // empty if the upgrade is allowed
	}{
		{pods: "rrr", setting: restart},
		{pods: "urr", setting: restart, refusal: "orders-cairn-0 is not ready"},
		{pods: "r-r", setting: restart, refusal: "orders-cairn-1 is not ready"},
		{pods: "tru", setting: restart, refusal: "orders-cairn-0 is not ready"},
		{pods: "rru", setting: restart},
		{pods: "uuu", setting: restart},
		{pods: "urr", setting: restart, strategy: apps.OnDeleteStatefulSetStrategyType},
		{pods: "urr", setting: "replicas=5,tls.renewal=today"},
		{pods: "rrrru", setting: "replicas=3", refusal: "orders-cairn-3, which is still a member"},
		{pods: "rrruu", setting: "replicas=3"},
		{pods: "rrr", setting: "storage.size=100Gi", refusal: "grow-the-volumes"},
		{pods: "rrr", setting: "storage.size=20480Mi"},
	} {
		_, messages, err := cluster.withPods(c.pods, c.strategy).template(t, "chart", "--is-upgrade", "--set", c.setting)
		if (err != nil) != (c.refusal != "") || !strings.Contains(messages, c.refusal) {
			t.Errorf("pods %s, strategy %q, --set %s: got %v and %q, want the refusal %q", c.pods, c.strategy, c.setting, err, messages, c.refusal)
		}
	}
}

// A hook replaces the Secret of its name, so an upgrade renders only the Secrets that it means to replace.
func TestChart_SecretsAreCreatedOnce(t *testing.T) {
	if got := render(t, "--no-hooks").secrets; len(got) != 0 {
		t.Errorf("the revision has %d Secrets, want none", len(got))
	}
	cluster := installed(t)
	for setting, want := range map[string][]string{"tls.renewal=": nil, "tls.renewal=today": {"orders-cairn-tls"}} {
		var got []string
		for _, secret := range cluster.render(t, "--is-upgrade", "--set", setting).secrets {
			got = append(got, secret.Name)
		}
		if !slices.Equal(got, want) {
			t.Errorf("--set %s: got the Secrets %v, want %v", setting, got, want)
		}
	}
}

func TestChart_UpgradeKeepsRecreatedSecret(t *testing.T) {
	cluster := installed(t)
	earlier := cluster["statefulsets/orders-cairn"].(apps.StatefulSet)
	earlier.Annotations = nil
	cluster["statefulsets/orders-cairn"] = earlier
	cluster = cluster.withPods("rrr", apps.RollingUpdateStatefulSetStrategyType)
	cluster.render(t, "--is-upgrade")

	recreated := cluster["secrets/orders-cairn-ca"].(core.Secret)
	recreated.Annotations = nil
	cluster["secrets/orders-cairn-ca"] = recreated
	if _, messages, err := cluster.template(t, "chart", "--is-upgrade"); err == nil || !strings.Contains(messages, "annotate secret orders-cairn-ca") {
		t.Errorf("got %v and %q, want a refusal that names the Secret", err, messages)
	}
}

func TestChart_MissingOrForeignSecrets(t *testing.T) {
	original := installed(t)
	foreign := core.Secret{TypeMeta: meta.TypeMeta{APIVersion: "v1", Kind: "Secret"}, Data: map[string][]byte{"password": []byte("theirs")}}
	for _, c := range []struct {
		name    string
		secret  any
		refusal string
	}{
		{"orders-cairn", nil, "orders-cairn is missing"},
		{"orders-cairn-ca", nil, "orders-cairn-ca is missing"},
		{"orders-cairn", foreign, "has no key"},
		{"orders-cairn-tls", foreign, "did not issue"},
	} {
		cluster := maps.Clone(original)
		cluster["secrets/"+c.name] = c.secret
		if _, messages, err := cluster.template(t, "chart", "--is-upgrade"); err == nil || !strings.Contains(messages, c.refusal) {
			t.Errorf("%s: got %v and %q, want the refusal %q", c.name, err, messages, c.refusal)
		}
	}
}

func TestChart_OfflineGeneratesNoSecrets(t *testing.T) {
	for flag, wantRefusal := range map[string]bool{
		"--set=tls.existingSecret=own":                                  true,
		"--set=clusterSecret.existingSecret=own":                        true,
		"--set=clusterSecret.existingSecret=own,tls.existingSecret=own": false,
		"--is-upgrade": false,
	} {
		manifest, messages, err := templateOffline(t, "chart", flag)
		if wantRefusal {
			if err == nil || !strings.Contains(messages, "would replace the credentials") {
				t.Errorf("%s: got %v and %q, want a refusal", flag, err, messages)
			}
		} else if err != nil || strings.Contains(string(manifest), "kind: Secret") {
			t.Errorf("%s: got %v, %q and %s, want resources without a Secret", flag, err, messages, manifest)
		}
	}
}

// withCA returns a copy of the cluster in which the operator has replaced the CA.
func (o objects) withCA(t *testing.T, expiry time.Time) objects {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	ca := &x509.Certificate{NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: expiry, IsCA: true, BasicConstraintsValid: true}
	certificate, err := x509.CreateCertificate(rand.Reader, ca, ca, public, private)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	secret := o["secrets/orders-cairn-ca"].(core.Secret)
	secret.Data = map[string][]byte{
		"tls.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		"tls.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
	}
	cluster := maps.Clone(o)
	cluster["secrets/orders-cairn-ca"] = secret
	return cluster
}

func TestChart_CertificateEndsWithItsCA(t *testing.T) {
	const day = 24 * time.Hour
	cluster := installed(t)
	// Certificates encode dates after 2049 differently.
	for caDays, wantDays := range map[time.Duration]time.Duration{90: 90, 3650: 730, 36500: 730} {
		secrets := cluster.withCA(t, time.Now().Add(caDays*day+day/2)).render(t, "--is-upgrade").secrets
		if len(secrets) != 1 {
			t.Fatalf("got %d Secrets after replacing the CA, want only the certificate", len(secrets))
		}
		pair, err := tls.X509KeyPair(secrets[0].Data["tls.crt"], secrets[0].Data["tls.key"])
		if err != nil {
			t.Fatal(err)
		}
		if got := pair.Leaf.NotAfter.Sub(pair.Leaf.NotBefore).Round(day) / day; got != wantDays {
			t.Errorf("a CA with %d days left issued a certificate for %d days, want %d", caDays, got, wantDays)
		}
	}
	if _, messages, err := cluster.withCA(t, time.Now().Add(-2*day)).template(t, "chart", "--is-upgrade"); err == nil || !strings.Contains(messages, "has expired") {
		t.Errorf("an expired CA: got %v and %q, want a refusal", err, messages)
	}
}

package cluster

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cairn/cluster/wire"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/pki"
	"cairn/cmd/cairn/textfile"
)

// clusterFolder is the directory that 'cairn cluster prepare' writes. Only its owner can read it.
//
//	cluster.json    the plan
//	secret          the cluster secret
//	ca.crt, ca.key  the CA; its key is never copied to a machine
//	db1/            install.sh, node.env, secret, ca.crt, node.crt, node.key
//	proxy/          ca.crt, cairn.crt, cairn.key, and both in cairn.pem
//
// The plan is written after the secret and the CA, and each machine's folder is created by an atomic rename, so an
// interrupted command is safe to rerun.
type clusterFolder string

const planFile, proxyFolder = "cluster.json", "proxy"

// sharedFiles lists the entries of a cluster folder that are not machine folders.
var sharedFiles = []string{planFile, "secret", "ca.crt", "ca.key", proxyFolder}

// installScript is the template for a machine's install.sh. writeMachine fills in its variables.
//
//go:embed prepareinstall.sh
var installScript string

func (dir clusterFolder) path(name string) string { return filepath.Join(string(dir), name) }

// readPlan reads cluster.json. It returns nil if no cluster was prepared here.
func (dir clusterFolder) readPlan() (*plan, error) {
	b, err := os.ReadFile(dir.path(planFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	p := new(plan)
	if err == nil {
		err = json.Unmarshal(b, p)
	}
	if err == nil && (p.Expect < 1 || len(p.Machines) == 0) {
		err = errors.New("it lists no machines")
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", dir.path(planFile), err)
	}
	return p, nil
}

// hasAuthority reports whether the PEM bundle certificates contains the folder's CA certificate.
func (dir clusterFolder) hasAuthority(certificates string) bool {
	ca, err := os.ReadFile(dir.path("ca.crt"))
	return err == nil && strings.Contains(certificates, string(ca))
}

// writeShared writes the plan. It generates a secret and a CA only for a new cluster, because existing nodes would
// reject replacements.
func (dir clusterFolder) writeShared(p *plan, founding bool) error {
	if founding {
		if err := dir.create(); err != nil {
			return err
		}
	}
	for _, name := range []string{"secret", "ca.crt", "ca.key"} {
		if _, err := os.Stat(dir.path(name)); err != nil {
			return fmt.Errorf("%w; restore it from your copy of the folder, because the nodes and clients would reject a new one", err)
		}
	}
	if _, err := wire.ReadSecret(dir.path("secret")); err != nil {
		return err
	}
	return cli.WriteConfig(dir.path(planFile), p)
}

// create creates the folder, the secret and the CA, skipping any that already exist.
func (dir clusterFolder) create() error {
	entries, err := os.ReadDir(string(dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if name := e.Name(); !slices.Contains(sharedFiles, name) && name[0] != '.' {
			return fmt.Errorf("%s has other files, such as %s, and no %s: choose another --name", dir, name, planFile)
		}
	}
	if err := errors.Join(os.MkdirAll(string(dir), 0o700), os.Chmod(string(dir), 0o700)); err != nil {
		return err
	}
	if _, err := os.Lstat(dir.path("ca.crt")); err != nil {
		if _, err := pki.MakeCA(string(dir), time.Now()); err != nil {
			return err
		}
	}
	if _, err := os.Lstat(dir.path("secret")); err == nil {
		return nil
	}
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // crypto/rand.Read is documented never to fail
	return textfile.ReplacePrivate(dir.path("secret"), []byte(base64.StdEncoding.EncodeToString(secret)+"\n"))
}

func (dir clusterFolder) writeMachine(p *plan, m machine, renew bool, done *prepared) error {
	secret, err := os.ReadFile(dir.path("secret"))
	if err != nil {
		return err
	}
	archive := p.Archive
	if strings.HasPrefix(archive, "s3://") {
		archive = ""
	}
	// These values are validated to contain no quotes, so they need no escaping.
	values := fmt.Sprintf("\nid='%s' host='%s' others='%s' archive='%s'\n", m.id(), m.host(), strings.Join(p.others(m), " "), archive)
	files := map[string]string{"secret": string(secret), "node.env": p.settings(m), "install.sh": strings.Replace(installScript, noValues, values, 1)}
	// The certificate includes the proxy's name, because a proxy may pass TLS through or verify each node against that
	// name.
	return dir.writeFolder(m.id(), "node", []string{m.Name, m.Address, p.proxyHost()}, files, renew, done)
}

// noValues is the placeholder line in installScript that is replaced with a machine's values.
const noValues = "\nid='' host='' others='' archive=''\n"

func (dir clusterFolder) writeProxy(p *plan, renew bool, done *prepared) error {
	if err := dir.writeFolder(proxyFolder, "cairn", []string{p.proxyHost()}, map[string]string{}, renew, done); err != nil {
		return err
	}
	base := filepath.Join(dir.path(proxyFolder), "cairn")
	if _, err := os.Stat(base + ".pem"); err == nil && !renew {
		return nil
	}
	crt, err := os.ReadFile(base + ".crt")
	key, keyErr := os.ReadFile(base + ".key")
	if err := errors.Join(err, keyErr); err != nil {
		return err
	}
	return textfile.ReplacePrivate(base+".pem", append(crt, key...)) // HAProxy expects the certificate and key in one file
}

// certifiesProxy reports whether the proxy's folder has a certificate for the proxy in p.
func (dir clusterFolder) certifiesProxy(p *plan) bool {
	file := filepath.Join(dir.path(proxyFolder), "cairn.pem")
	pair, err := tls.LoadX509KeyPair(file, file)
	return err == nil && pair.Leaf.VerifyHostname(p.proxyHost()) == nil
}

// writeFolder creates a subfolder containing files, ca.crt, and a certificate for hosts in base.crt and base.key. An
// existing folder is left unchanged, except that renew replaces its certificate.
func (dir clusterFolder) writeFolder(name, base string, hosts []string, files map[string]string, renew bool, done *prepared) (err error) {
	folder := dir.path(name)
	names, err := pki.HostNames(slices.DeleteFunc(hosts, func(host string) bool { return host == "" }))
	if err != nil {
		return err
	}
	switch _, err := os.Stat(folder); {
	case err == nil && renew:
		if err := dir.hasSigned(filepath.Join(folder, base+".crt")); err != nil {
			return err
		}
		done.Renewed = append(done.Renewed, folder)
		_, err = pki.MakeCertificateAt(filepath.Join(folder, base), string(dir), names, time.Now(), true)
		return err
	case err == nil:
		done.Kept = append(done.Kept, folder)
		return nil
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	ca, err := os.ReadFile(dir.path("ca.crt"))
	if err != nil {
		return err
	}
	files["ca.crt"] = string(ca)
	temp, err := os.MkdirTemp(string(dir), "."+name+"-*") // MkdirTemp uses mode 0700
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	for file, content := range files {
		if err := textfile.ReplacePrivate(filepath.Join(temp, file), []byte(content)); err != nil {
			return err
		}
	}
	if _, err := pki.MakeCertificateAt(filepath.Join(temp, base), string(dir), names, time.Now(), false); err != nil {
		return err
	}
	done.Written = append(done.Written, folder)
	return os.Rename(temp, folder)
}

// hasSigned returns an error if the certificate in file was signed by another CA, because clients would not trust a
// replacement signed by this folder's CA.
func (dir clusterFolder) hasSigned(file string) error {
	ca, err := tls.LoadX509KeyPair(pki.CAFiles(string(dir)))
	if err != nil {
		return fmt.Errorf("%s is not renewed, because the folder's CA can't be used: %w", file, err)
	}
	text, err := os.ReadFile(file)
	block, _ := pem.Decode(text)
	if block == nil { // a missing certificate is simply regenerated
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	if c, err := x509.ParseCertificate(block.Bytes); err == nil && c.CheckSignatureFrom(ca.Leaf) != nil {
		return fmt.Errorf("%s is from another authority: get a new certificate from that CA and put it into the folder", file)
	}
	return nil
}

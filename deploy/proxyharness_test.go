package deploy

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/internal/launch"
	"cairn/internal/testutil/testbin"
	"cairn/internal/testutil/testnode"
)

// patience is the timeout for each wait in these tests.
const patience = 2 * time.Minute

// proxy is one way to set up nginx or HAProxy. In its configuration FRONT is its address, NODE that of the node, and TLS the
// directory with its certificate. A proxy without TLS has no certificate.
type proxy struct {
	name, program, config string
	prefix                string // the path under which the proxy serves the node
	shares                bool   // the Go client can multiplex appends on one request through this proxy
}

func nginx(name, listen, settings string) proxy {
	if strings.Contains(listen, "ssl") {
		settings += "ssl_certificate TLS/cairn.crt; ssl_certificate_key TLS/cairn.key;"
	}
	return proxy{name: "nginx " + name, program: "nginx", config: fmt.Sprintf("server { listen FRONT %s; %s location / { proxy_pass http://NODE; } }", listen, settings)}
}

// prefixed is an nginx configuration that serves the node under a path, as README.md shows.
func prefixed() proxy {
	return proxy{name: "nginx with a path prefix", program: "nginx", prefix: "/cairn", config: `server { listen FRONT; location /cairn/ {
		proxy_set_header X-Forwarded-Prefix /cairn; if ($request_uri ~ ^/cairn(/.*)) { proxy_pass http://NODE$1; } } }`}
}

// haproxy is an HAProxy configuration with the timeouts of Debian's package.
func haproxy(name, bind, settings string) proxy {
	return proxy{name: "haproxy " + name, program: "haproxy", config: fmt.Sprintf(
		"defaults\n mode http\n timeout connect 5s\n timeout client 50s\n timeout server 50s\nlisten cairn\n bind FRONT %s\n %s\n server node NODE\n", bind, settings)}
}

// shipped loads a proxy configuration that Cairn ships, and substitutes the test's addresses and paths.
func shipped(t *testing.T, program, file string, shares bool) proxy {
	config, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	places := strings.NewReplacer("listen 443", "listen FRONT", "bind :443", "bind FRONT", "/etc/ssl/cairn", "TLS", "user haproxy", "", "group haproxy", "",
		"node-1.example:7070", "NODE", "node-2.example:7070", "NODE", "node-3.example:7070", "NODE")
	p := proxy{name: file, program: program, config: places.Replace(string(config)), shares: shares}
	if !strings.Contains(p.config, "FRONT") || strings.Contains(p.config, ":7070") {
		t.Fatalf("%s has addresses that the test does not replace", file)
	}
	return p
}

func proxies(t *testing.T) []proxy {
	const h2 = "ssl crt TLS/cairn.pem alpn h2,http/1.1"
	return []proxy{
		nginx("by default", "", ""),
		nginx("with HTTP2", "ssl http2", ""),
		nginx("without buffers", "ssl http2", "proxy_http_version 1.1; proxy_buffering off; proxy_request_buffering off;"),
		prefixed(),
		shipped(t, "nginx", "nginx.conf", false), // nginx forwards with HTTP/1.1 and buffers
		haproxy("by default", "", ""),
		haproxy("with HTTP2", h2, ""),
		haproxy("with buffers", h2, "option http-buffer-request"),
		shipped(t, "haproxy", "haproxy.cfg", true),
	}
}

// lab holds the resources that all proxy tests share.
type lab struct {
	dir   string // contains the binaries and certificates
	ca    []byte
	ports *launch.Ports
	http  *http.Client // offers HTTP/2 and HTTP/1.1, as curl does
	http1 *http.Client
}

func newLab(t *testing.T) *lab {
	for _, program := range []string{"nginx", "haproxy", "python3", "node"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is missing; .ci/run shows how to get it", program)
		}
	}
	l := &lab{dir: t.TempDir(), ports: launch.ManyPorts()}
	t.Cleanup(func() { check(t, l.ports.Close()) })
	check(t, errors.Join(testbin.Cairn(l.file("cairn")), testbin.Node(l.file("cairn-node"))))
	output(t, exec.Command(l.file("cairn"), "cert", "ca", "--dir", l.dir))
	output(t, exec.Command(l.file("cairn"), "cert", "node", "127.0.0.1", "--dir", l.dir))
	content := func(name string) []byte {
		b, err := os.ReadFile(l.file(name))
		check(t, err)
		return b
	}
	l.ca = content("ca.crt")
	certificate, key := content("127.0.0.1.crt"), content("127.0.0.1.key")
	for name, b := range map[string][]byte{"cairn.crt": certificate, "cairn.key": key, "cairn.pem": append(certificate, key...)} {
		check(t, os.WriteFile(l.file(name), b, 0o600))
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(l.ca)
	l.http = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}, Timeout: patience}
	l.http1 = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}, Timeout: patience}
	return l
}

func (l *lab) file(name string) string { return filepath.Join(l.dir, name) }

// url returns a free address for a proxy.
func (l *lab) url(t *testing.T, p proxy) string {
	address, err := l.ports.Address()
	check(t, err)
	if strings.Contains(p.config, "TLS/") {
		return "https://" + address + p.prefix
	}
	return "http://" + address + p.prefix
}

// startNode starts a single-node cluster and returns its address.
func (l *lab) startNode(t *testing.T, args ...string) (string, *launch.Process) {
	node, err := l.ports.Node("node", t.TempDir())
	check(t, err)
	cmd := exec.Command(l.file("cairn-node"), append(node.Args(1, nil), append(args, "-log-level", "warn")...)...)
	cmd.Env = testnode.Environment()
	running := start(t, cmd)
	check(t, running.AwaitReady(t.Context(), patience, node.HTTP))
	return node.HTTP, running
}

// startProxy starts a proxy as one process, and waits until the node can be reached through it.
func (l *lab) startProxy(t *testing.T, p proxy, url, node string) {
	dir := t.TempDir()
	_, front, _ := strings.Cut(strings.TrimSuffix(url, p.prefix), "://")
	config, file := strings.NewReplacer("FRONT", front, "NODE", node, "TLS/", l.dir+"/").Replace(p.config), filepath.Join(dir, "config")
	cmd := exec.Command("haproxy", "-db", "-n", "1000", "-f", file)
	if p.program == "nginx" {
		cmd = exec.Command("nginx", "-p", dir, "-e", "stderr", "-c", file)
		for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
			config += fmt.Sprintf("\n%s_temp_path %s;", kind, kind)
		}
		config = "daemon off; master_process off; pid pid; events { worker_connections 768; }\nhttp { access_log off; gzip on;\n" + config + "\n}"
	}
	check(t, os.WriteFile(file, []byte(config), 0o600))
	check(t, launch.Await(t.Context(), patience, 20*time.Millisecond, func(context.Context) error {
		resp, err := l.http.Get(url + "/readyz")
		if err == nil && resp.Body.Close() == nil && resp.StatusCode != http.StatusOK {
			err = errors.New(resp.Status)
		}
		return err
	}, start(t, cmd)))
}

// start starts a program that is killed when the test ends. Its output is shown if the test fails.
func start(t *testing.T, cmd *exec.Cmd) *launch.Process {
	var messages bytes.Buffer
	cmd.Stderr = &messages
	running, err := launch.Start(cmd)
	check(t, err)
	t.Cleanup(func() {
		launch.Stop(os.Kill, patience, running)
		if t.Failed() {
			t.Logf("%s said:\n%s", filepath.Base(cmd.Path), messages.Bytes()[max(messages.Len()-2000, 0):])
		}
	})
	return running
}

// command returns a program whose environment names the proxy as its node.
func (l *lab) command(t *testing.T, url, program string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(launch.Environment(), "CAIRN_NODE="+url, "CAIRN_CA="+l.file("ca.crt"), "XDG_CONFIG_HOME="+l.dir,
		"PYTHONPATH=../clients/python", "PYTHONDONTWRITEBYTECODE=1")
	return cmd
}

// output runs a program that must succeed.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var messages bytes.Buffer
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, &messages)
	}
	return string(out)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

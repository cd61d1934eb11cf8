package lab

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/fsm/access"
	"cairn/internal/launch"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/workload"
)

func (l *Lab) certificateFile() string { return filepath.Join(l.opts.Dir, "clients.pem") }

// certify creates a certificate for all machines, which this process then trusts.
func (l *Lab) certify() error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(1, 0, 0),
		IsCA: true, BasicConstraintsValid: true, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for machine := 1; machine <= MaxNodes; machine++ {
		a := machineAddress(machine)
		c.IPAddresses = append(c.IPAddresses, net.IP(a[:]))
	}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		return err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	certPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})
	if err := os.WriteFile(l.certificateFile(), append(certPEM, keyPEM...), 0o600); err != nil {
		return err
	}
	return os.Setenv("SSL_CERT_FILE", l.certificateFile())
}

// guards returns the settings for TLS and tokens.
func (n *Node) guards() []string {
	if !n.lab.opts.Guarded {
		return nil
	}
	return []string{"-tls-cert", n.lab.certificateFile(), "-auth"}
}

// Admit waits until the cluster requires tokens, and creates the token of all clients of the lab.
func (l *Lab) Admit(ctx context.Context) error {
	if !l.opts.Guarded {
		return nil
	}
	operator, err := access.NewOperator([]byte(l.secret))
	if err != nil {
		return err
	}
	c, err := Connect(client.Config{Token: operator.Token(time.Now())}, l.Nodes()...)
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		who, err := c.WhoAmI(ctx)
		if err == nil && who.Required {
			break
		}
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("the cluster does not require authentication: %w", ctx.Err())
		}
	}
	made, err := c.CreateToken(ctx, client.Token{Name: "jepsen-lite", Rights: event.Rights{Admin: true}})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.token = made.Secret
	return err
}

// Token returns the token of the lab's clients; "" = none is needed.
func (l *Lab) Token() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.token
}

// Endpoint returns the node as clients know it.
func (n *Node) Endpoint() workload.Node {
	return workload.Node{Name: n.Name(), URL: n.URL(), Token: n.lab.Token()}
}

// Connect returns a client that uses only these nodes. Its token defaults to that of their lab.
func Connect(c client.Config, nodes ...*Node) (*client.Client, error) {
	c.Fixed = true
	for _, n := range nodes {
		c.Nodes = append(c.Nodes, n.URL())
		c.Token = cmp.Or(c.Token, n.lab.Token())
	}
	return client.New(c)
}

// AwaitReady waits until the node is ready. It fails when ctx is done or the process has exited.
func (n *Node) AwaitReady(ctx context.Context) error {
	for {
		err := launch.Ready(ctx, "tcp", address(n.number, httpPort), n.lab.opts.Guarded)
		if err == nil {
			return nil
		}
		if !n.Alive() {
			exit, err := n.Wait(ctx)
			return cmp.Or(err, fmt.Errorf("%s ended: %s: %s", n.Name(), exit, exit.LastLine))
		}
		if sleep.For(ctx, 50*time.Millisecond) != nil {
			return fmt.Errorf("%s is not ready in time, see %s: %w", n.Name(), n.LogFile(), err)
		}
	}
}

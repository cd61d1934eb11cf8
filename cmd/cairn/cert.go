package main

import (
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

func (a *app) newCert() *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "cert",
		Short: "Create certificates for HTTPS",
		Long: `Create a minimal certificate authority (CA) and node certificates signed by it. If you
already have a CA, pass its certificates to the nodes with -tls-cert and -tls-key instead.
For a new cluster, 'cairn cluster prepare' creates all certificates.

Nodes support TLS 1.2 and 1.3. To enable TLS in a running cluster, do a rolling restart,
and switch clients to the https:// addresses before you restart the last node.`,
		Example: `  cairn cert ca
  cairn cert node node-1.example 10.0.0.1`,
	}
	group(cmd)
	cmd.PersistentFlags().StringVar(&dir, "dir", ".", "directory for the files")
	requireValues(cmd.PersistentFlags(), "dir")
	settings(cmd.PersistentFlags(), "dir")
	var renew bool
	node := &cobra.Command{
		Use:   "node NAME…",
		Short: "Create a node certificate",
		Long: `Create a node certificate for localhost and for the names and addresses that clients use
to reach the node. It is valid for two years. A running node reloads a renewed certificate
automatically.`,
		Example: `  cairn cert node node-1.example 10.0.0.1
  cairn cert node node-1.example 10.0.0.1 --renew`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usagef(cmd, "specify the names or addresses that clients use for the node, such as node-1.example or 10.0.0.1")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			names, err := hostNames(args)
			if err != nil {
				return usagef(cmd, "%v", err)
			}
			return a.certNode(dir, names, renew)
		},
	}
	node.Flags().BoolVar(&renew, "renew", false, "replace the existing certificate")
	cmd.AddCommand(&cobra.Command{
		Use:   "ca",
		Short: "Create a certificate authority (CA)",
		Long: `Create a certificate authority: ca.crt, which clients use to verify nodes, and ca.key,
which signs node certificates. It is valid for ten years.`,
		Example: "  cairn cert ca\n  cairn cert ca --dir ~/cairn-certificates",
		Args:    noArgs,
		RunE:    func(*cobra.Command, []string) error { return a.certCA(dir) },
	}, node)
	return cmd
}

// madeCertificate describes a new certificate.
type madeCertificate struct {
	Certificate string    `json:"certificate"` // a file path, as are Key and CA
	Key         string    `json:"key"`
	CA          string    `json:"ca"`
	Names       []string  `json:"names,omitzero"`
	Until       time.Time `json:"until"`
}

func (a *app) certCA(dir string) error {
	made, err := makeAuthority(dir, time.Now())
	if err != nil {
		return err
	}
	in := ""
	if dir != "." {
		in = " --dir " + dir
	}
	return a.printDone(made, `made %s, which every client needs, and %s, which signs certificates: keep it secret

next, for each node, with all names that clients use for it:
  cairn cert node node-1.example 10.0.0.1%s
`, printable(made.Certificate), printable(made.Key), printable(in))
}

func (a *app) certNode(dir string, names []string, renew bool) error {
	made, err := makeNodeCertificate(dir, names, time.Now(), renew)
	if err != nil {
		return err
	}
	if renew {
		return a.printDone(made, "made %s and %s for %s, until %s\nreplace the node's files with them; the node reloads them without a restart\n",
			printable(made.Certificate), printable(made.Key), strings.Join(made.Names, ", "), made.Until.Format(time.DateOnly))
	}
	address := strings.Replace(names[0], "*", "node-1", 1) + ":7070"
	if strings.Contains(names[0], ":") {
		address = "[" + names[0] + "]:7070"
	}
	return a.printDone(made, `made %s and %s for %s, until %s

start the node with them, and test it:
  cairn-node -http %s -tls-cert %s -tls-key %s
  cairn cluster status --node https://%s --ca %s
  curl --cacert %s https://%s/readyz
`, printable(made.Certificate), printable(made.Key), strings.Join(made.Names, ", "), made.Until.Format(time.DateOnly),
		address, printable(made.Certificate), printable(made.Key), address, printable(made.CA), printable(made.CA), address)
}

// authorityFiles returns the files of the CA in a directory.
func authorityFiles(dir string) (certificate, key string) {
	return filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key")
}

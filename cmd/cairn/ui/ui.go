// Package ui defines the commands that serve a cluster to a browser (ui) or to an AI agent (mcp).
package ui

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/projections"
)

func NewUI(a *cli.App) *cobra.Command {
	var noBrowser bool
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Open the web UI of the cluster in a browser",
		Long: `Open the web UI that each node serves at /ui/. This command runs a local proxy until Ctrl-C
and forwards requests with your credentials, so the browser needs no token, CA certificate or
access to a Unix socket.

When opened this way, the UI can also run SQL queries against the tables of 'cairn sql'.

The URL contains a secret. Anyone on this machine who knows it has your token's permissions.`,
		Example: `  cairn ui
  cairn ui --context prod
  cairn ui --no-browser    # only print the address`,
		Args: cli.NoArgs,
		RunE: a.Connected(func(ctx context.Context, c *client.Client, _ []string) error { return ui(ctx, a, c, noBrowser) }),
	}
	cmd.Flags().BoolVar(&noBrowser, "no-browser", false, "only print the address")
	return cmd
}

func ui(ctx context.Context, a *cli.App, c *client.Client, noBrowser bool) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	proxy := &browserProxy{
		host:    listener.Addr().String(),
		path:    "/" + rand.Text() + "/",
		cluster: c,
		sql: func(w http.ResponseWriter, r *http.Request) {
			projections.ServeSQL(a, w, r)
		},
	}
	address := "http://" + proxy.host + proxy.path + "ui/"
	fmt.Fprintln(a.Stdout, address)
	if !noBrowser {
		remove, err := cli.OpenBrowser(address)
		defer remove()
		if err != nil {
			fmt.Fprintf(a.Stderr, "cairn: can't open a browser: %v; open the address yourself\n", err)
		}
	}
	fmt.Fprintln(a.Stderr, "Ctrl-C stops the web UI")
	server := &http.Server{Handler: proxy, ReadHeaderTimeout: 10 * time.Second}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	if err := server.Serve(listener); ctx.Err() == nil {
		return err
	}
	return nil
}

// browserProxy forwards requests to the cluster with the user's token, so it must accept only that user's browser. A
// request must contain the secret path, and its Host and Origin must match the proxy's address. This blocks other sites
// even if they learn the path or use DNS rebinding.
type browserProxy struct {
	host    string // the proxy's listening address, as host:port
	path    string // secret path prefix, enclosed in slashes
	cluster *client.Client
	sql     http.HandlerFunc
}

func (d *browserProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path := r.URL.Path[:min(len(r.URL.Path), len(d.path))]
	hasSecret := subtle.ConstantTimeCompare([]byte(path), []byte(d.path)) == 1
	origins := r.Header["Origin"]
	isOtherOrigin := len(origins) > 1 || len(origins) == 1 && origins[0] != "http://"+d.host
	if !hasSecret || r.Host != d.host || isOtherOrigin {
		http.Error(w, "this address is for the browser of the user who started 'cairn ui'", http.StatusForbidden)
		return
	}
	if r.Method == http.MethodPost && r.URL.Path == d.path+"sql" {
		d.sql(w, r)
		return
	}
	w.Header().Set("Cairn-Sql", "true") // signal to the page that SQL queries are available
	http.StripPrefix(strings.TrimSuffix(d.path, "/"), http.HandlerFunc(d.cluster.Forward)).ServeHTTP(w, r)
}

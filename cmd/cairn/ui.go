package main

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"html"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
)

func (a *app) newUI() *cobra.Command {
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
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.ui(cmd.Context(), noBrowser) },
	}
	cmd.Flags().BoolVar(&noBrowser, "no-browser", false, "only print the address")
	return cmd
}

func (a *app) ui(ctx context.Context, noBrowser bool) error {
	c, _, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	d := &browserProxy{host: l.Addr().String(), path: "/" + rand.Text() + "/", cluster: c, sql: a.answerSQL}
	address := "http://" + d.host + d.path + "ui/"
	fmt.Fprintln(a.stdout, address)
	if !noBrowser {
		remove, err := openBrowser(address)
		defer remove()
		if err != nil {
			fmt.Fprintf(a.stderr, "cairn: can't open a browser: %v; open the address yourself\n", err)
		}
	}
	fmt.Fprintln(a.stderr, "Ctrl-C stops the web UI")
	server := &http.Server{Handler: d, ReadHeaderTimeout: 10 * time.Second}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	if err := server.Serve(l); ctx.Err() == nil {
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
	knows := subtle.ConstantTimeCompare([]byte(path), []byte(d.path)) == 1
	origins := r.Header["Origin"]
	if !knows || r.Host != d.host || len(origins) > 1 || len(origins) == 1 && origins[0] != "http://"+d.host {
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

// openBrowser opens a URL that contains a secret. Because other local users can see command-line arguments, it passes
// the browser a private HTML file that redirects to the URL. remove deletes the file.
func openBrowser(address string) (remove func(), err error) {
	file, err := os.CreateTemp("", "cairn-*.html") // CreateTemp uses mode 0600
	if err != nil {
		return func() {}, err
	}
	remove = func() { _ = os.Remove(file.Name()) }
	_, err = fmt.Fprintf(file, `<!doctype html><meta http-equiv="refresh" content="0;url=%s">`, html.EscapeString(address))
	if closed := file.Close(); err == nil {
		err = closed
	}
	if err != nil {
		return remove, err
	}
	opener := "xdg-open"
	switch runtime.GOOS {
	case "darwin":
		opener = "open"
	case "windows":
		opener = "explorer"
	}
	command := exec.Command(opener, file.Name())
	if err := command.Start(); err != nil {
		return remove, err
	}
	go func() { _ = command.Wait() }() // some openers do not exit until the browser does
	return remove, nil
}

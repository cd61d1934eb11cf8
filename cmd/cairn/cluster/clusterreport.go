package cluster

import (
	"archive/zip"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/internal/nodeid"
	"cairn/internal/parallel"
	"cairn/internal/redact"
)

// reportPatience is how long a node may take to respond, in addition to the duration of the CPU profile.
const reportPatience = 5 * time.Second

// reportPrivacy describes which information a report discloses.
const reportPrivacy = `The report contains no secrets, tokens, event data or log lines. It does contain addresses,
file paths, and the names of nodes, projections, consumer groups and tokens.
`

// reportPart describes a file that the report collects from each node.
type reportPart struct{ name, path, about string }

// reportParts returns the files to collect from each node. The status must come first.
func reportParts(seconds int) []reportPart {
	parts := []reportPart{
		{"status.json", "/v1/cluster", "the cluster as this node sees it"},
		{"settings.json", "/debug/settings", "its configured settings"},
		{"metrics.txt", "/metrics", "its metrics"},
		{"stacks.txt", "/debug/pprof/stacks", "its goroutine stacks"},
		{"heap.pprof", "/debug/pprof/heap", "its heap profile, for 'go tool pprof'"},
	}
	if seconds > 0 {
		parts = append(parts, reportPart{"cpu.pprof", fmt.Sprintf("/debug/pprof/profile?seconds=%d", seconds), "its CPU profile, for 'go tool pprof'"})
	}
	return parts
}

func newClusterReport(a *cli.App) *cobra.Command {
	var seconds int
	cmd := &cobra.Command{
		Use:   "report [FILE]",
		Short: "Collect diagnostics from all nodes for a bug report",
		Long: `Write a zip file with the status, settings, metrics, stacks and profiles of all nodes. Run
it while the problem is occurring. It never overwrites a file. It requires an admin token, or
--secret-file if the nodes have had no leader for a minute and therefore reject tokens.
Nodes that do not respond within five seconds after the CPU profile are listed as missing.

` + reportPrivacy + `
With '-' as FILE, the zip file is written to stdout, for example to get it out of a container.
Through a port-forward, the report covers the nodes that respond at the addresses of --node.
Behind a proxy, specify the nodes' direct addresses with --node and --pin.`,
		Example: `  cairn cluster report
  cairn cluster report slow-appends.zip --seconds 30`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return cli.Usagef(cmd, "report takes the name of one file, not %d", len(args))
			}
			if seconds < 0 || seconds > 3600 {
				return cli.Usagef(cmd, "--seconds: %d is not between 0 and 3600", seconds)
			}
			file := cmp.Or(strings.Join(args, ""), time.Now().Format("cairn-report-20060102-150405.zip"))
			if file == "-" && cli.IsTerminal(a.Stdout) {
				return cli.Usagef(cmd, "a zip file cannot be written to a terminal: redirect stdout, and run 'kubectl exec' or 'docker exec' without -t")
			}
			return clusterReport(cmd.Context(), a, file, seconds)
		},
	}
	cmd.Flags().IntVar(&seconds, "seconds", 5, "duration of the CPU profile; 0 disables it")
	return cmd
}

// reported is the JSON output of 'cairn cluster report'.
type reported struct {
	File    string   `json:"file"`
	Files   []string `json:"files"`   // names of the files in the zip archive
	Missing []string `json:"missing"` // parts that could not be collected, each with the reason
}

type nodeReport struct {
	server        string // server ID; empty unless the address is an advertised one
	name, address string
	files         map[string][]byte // contents, keyed by reportPart.name
	missing       []string
}

func clusterReport(ctx context.Context, a *cli.App, file string, seconds int) error {
	c, status, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if file == "-" {
		_, text, err := collectReport(ctx, a, c, status, seconds, a.Stdout)
		if err == nil {
			fmt.Fprintf(a.Stderr, "wrote the report\n%s", words.PrintableLines(text))
		}
		return err
	}
	out, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("%w; name another file, or '-' for stdout", err)
	}
	done, text, err := collectReport(ctx, a, c, status, seconds, out)
	if err = errors.Join(err, out.Close()); err != nil {
		return errors.Join(err, os.Remove(file))
	}
	done.File = file
	return a.PrintDone(done, "wrote %s\n%s", words.Printable(file), words.PrintableLines(text))
}

// collectReport writes the zip file to out, and returns its contents as a list and as text.
func collectReport(ctx context.Context, a *cli.App, c *client.Client, status client.Cluster, seconds int, out io.Writer) (done reported, text string, err error) {
	parts := reportParts(seconds)
	nodes := reportNodes(a, &status)
	collect := func(n *nodeReport) bool {
		n.collect(ctx, c, status.Log, parts, time.Duration(seconds)*time.Second+reportPatience)
		return true
	}
	parallel.Map(nodes, collect)
	if !a.Pin {
		parallel.Map(readdress(ctx, c, status.Log, nodes, a.Resolved.Nodes), collect)
	}
	done.Missing = []string{}
	files := map[string][]byte{}
	for _, n := range nodes {
		for name, body := range n.files {
			files[url.PathEscape(n.name)+"/"+name] = body
		}
		done.Missing = append(done.Missing, n.missing...)
	}
	for _, m := range status.Members {
		if a.Pin && !slices.ContainsFunc(nodes, func(n *nodeReport) bool { return n.name == m.ID }) {
			done.Missing = append(done.Missing, m.ID+": it responds at none of the given addresses")
		}
	}
	text = describeReport(parts, nodes, done.Missing)
	files["README.txt"] = fmt.Appendf(nil, "A report of a Cairn cluster, from %s.\n\n%s", time.Now().UTC().Format(time.RFC3339), text)
	if files["status.json"], err = reportStatus(status); err == nil {
		done.Files, err = writeReport(out, files)
	}
	return done, text, errors.Join(err, ctx.Err())
}

// readdress finds the nodes that were unreachable at their advertised addresses, but respond at one of the given ones,
// such as a forwarded port. It points them there and returns them.
func readdress(ctx context.Context, c *client.Client, log string, nodes []*nodeReport, given []string) (found []*nodeReport) {
	if !slices.ContainsFunc(nodes, func(n *nodeReport) bool { return len(n.files) == 0 }) {
		return nil
	}
	probes := parallel.Map(given, func(address string) *nodeReport {
		probe := &nodeReport{address: address}
		probe.collect(ctx, c, log, reportParts(0)[:1], reportPatience)
		return probe
	})
	for _, n := range nodes {
		i := slices.IndexFunc(probes, func(p *nodeReport) bool { return len(p.files) > 0 && nodeid.Of(p.name) == nodeid.Of(n.name) })
		if len(n.files) == 0 && i >= 0 {
			*n = nodeReport{name: n.name, address: given[i]}
			found = append(found, n)
		}
	}
	return found
}

// reportNodes returns the nodes to ask. With --pin their names are not known yet.
func reportNodes(a *cli.App, s *client.Cluster) (nodes []*nodeReport) {
	if a.Pin {
		for _, address := range a.Resolved.Nodes {
			nodes = append(nodes, &nodeReport{address: address})
		}
		return nodes
	}
	for _, m := range s.Members {
		nodes = append(nodes, &nodeReport{name: cli.MemberName(s, m), server: m.Server, address: cmp.Or(m.HTTP, m.StandbyHTTP)})
	}
	return nodes
}

// collect requests all parts from a node concurrently, so that a hung node costs only one timeout.
func (n *nodeReport) collect(ctx context.Context, c *client.Client, log string, parts []reportPart, limit time.Duration) {
	addMissing := func(what string, err error) {
		n.missing = append(n.missing, redact.URLs(fmt.Sprintf("%s%s: %s", cmp.Or(n.name, n.address), what, words.OneLine(err.Error()))))
	}
	if n.address == "" {
		addMissing("", errors.New("its address is not known"))
		return
	}
	node, err := c.Files(n.address)
	if err != nil {
		addMissing("", err)
		return
	}
	type response struct {
		body []byte
		from string
		err  error
	}
	responses := parallel.Map(parts, func(p reportPart) (r response) {
		r.body, r.from, r.err = node.Diagnostics(ctx, p.path, limit)
		return r
	})
	if !slices.ContainsFunc(responses, func(r response) bool { return r.err == nil }) {
		addMissing("", responses[0].err)
		return
	}
	if status := &responses[0]; status.err == nil {
		var s client.Cluster
		status.err = json.Unmarshal(status.body, &s)
		isOtherLog := s.Log != "" && log != "" && s.Log != log
		if log == "" && n.server != "" { // before there is a log, only server IDs tell clusters apart
			isOtherLog = !slices.ContainsFunc(s.Members, func(m client.Member) bool { return m.Server == n.server })
		}
		if status.err == nil && isOtherLog {
			addMissing("", fmt.Errorf("a node of another cluster responds at its address, with log %s", cmp.Or(s.Log, "(none)")))
			return
		}
		if status.err == nil {
			status.body, status.err = reportStatus(s)
		}
	}
	n.files = map[string][]byte{}
	for i, r := range responses {
		n.name = cmp.Or(n.name, r.from)
		refusal, _ := errors.AsType[*client.Problem](r.err)
		switch {
		case client.IsNotFound(r.err):
			addMissing(", "+parts[i].name, errors.New("the node runs an older release, which does not provide it"))
		case refusal != nil && refusal.Code == client.CodeNoLeader:
			addMissing(", "+parts[i].name, fmt.Errorf("%w; --secret-file works without a leader", r.err))
		case r.err != nil:
			addMissing(", "+parts[i].name, r.err)
		case r.from != "" && nodeid.Of(r.from) != nodeid.Of(n.name):
			addMissing(", "+parts[i].name, fmt.Errorf("%s responded at its address; specify the nodes' direct addresses with --node and --pin", r.from))
		default:
			n.files[parts[i].name] = r.body
		}
	}
	n.name = cmp.Or(n.name, redact.URLs(n.address))
}

// reportStatus encodes a cluster status with the archive errors redacted, because an object store's error may echo
// credentials.
func reportStatus(s client.Cluster) ([]byte, error) {
	s.Members = slices.Clone(s.Members)
	for i := range s.Members {
		if s.Members[i].ArchiveError != "" {
			s.Members[i].ArchiveError = "omitted, because it may contain credentials: 'cairn cluster status' shows it"
		}
	}
	return json.MarshalIndent(s, "", "  ")
}

// describeReport lists the contents of a report and the parts that are missing.
func describeReport(parts []reportPart, nodes []*nodeReport, missing []string) string {
	var names []string
	for _, n := range nodes {
		if len(n.files) > 0 {
			names = append(names, n.name)
		}
	}
	text := fmt.Sprintf("It has the cluster's status, and a folder for %s: %s\n", words.Counted(len(names), "node"), strings.Join(names, ", "))
	for _, p := range parts {
		text += fmt.Sprintf("  %-15s%s\n", p.name, p.about)
	}
	text += reportPrivacy
	if len(missing) > 0 {
		text += "Missing:\n  " + strings.Join(missing, "\n  ") + "\n"
	}
	return text
}

// writeReport writes files as a zip archive and returns their names. It redacts credentials from URLs in text files.
func writeReport(out io.Writer, files map[string][]byte) (names []string, err error) {
	w := zip.NewWriter(out)
	names = slices.Sorted(maps.Keys(files))
	for _, name := range names {
		body := files[name]
		if path.Ext(name) != ".pprof" {
			body = []byte(redact.URLs(string(body)))
		}
		f, err := w.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
		if err != nil {
			return nil, err
		}
		if _, err := f.Write(body); err != nil {
			return nil, err
		}
	}
	return names, w.Close()
}

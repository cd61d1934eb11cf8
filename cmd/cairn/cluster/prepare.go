package cluster

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

type prepareFlags struct {
	name, archive, proxy   string
	env                    []string
	renew, standby, change bool
}

func newPrepare(a *cli.App) *cobra.Command {
	var f prepareFlags
	cmd := &cobra.Command{
		Use:   "prepare MACHINE…",
		Short: "Generate the installation files for a new cluster",
		Long: `Write a folder for each machine, containing the cluster secret, a certificate, the settings
and an install script. Also save a context and print the commands to run next. The nodes
start with HTTPS, token authentication and the archive. This command contacts no machine.

A MACHINE is the name or address by which clients and the other machines reach it. With
db1=10.0.0.1 the node listens on that address, and only clients use the name.

The folder 'prod' stores the cluster's configuration. To add a machine, run the command again
from the same directory. It overwrites nothing, except certificates with --renew. Keep the
folder secret: anyone who can read it has full control of the cluster.

With --change, the given --archive, --proxy and --env replace the saved values, and 'none'
removes the archive or the proxy. Machines that are already prepared keep their settings.`,
		Example: `  cairn cluster prepare db1 db2 db3 --archive /mnt/archive
  cairn cluster prepare db1 db2 db3 --proxy cairn.example --archive s3://backups/cairn \
    --env AWS_REGION=eu-west-1 --env AWS_ACCESS_KEY_ID --env AWS_SECRET_ACCESS_KEY
  cairn cluster prepare db4
  cairn cluster prepare far1 --standby
  cairn cluster prepare far2 far3 --change --archive s3://far/cairn --proxy none
  cairn cluster prepare --renew`,
		RunE: func(cmd *cobra.Command, args []string) error {
			requested, err := newPlan(args, &f)
			if err != nil {
				return cli.Usagef(cmd, "%v", err)
			}
			return prepare(a, cmd, requested, &f)
		},
	}
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.StringVar(&f.archive, "archive", "", "where the nodes archive the log: s3://BUCKET/PREFIX, or a directory mounted on every machine")
	flags.StringVar(&f.proxy, "proxy", "", "NAME[:PORT] of a proxy in front of the nodes (default port 443), which all clients then use")
	flags.StringArrayVar(&f.env, "env", nil, "NAME=VALUE for the settings of each node; NAME alone takes the value from your environment; repeatable")
	flags.StringVar(&f.name, "name", "prod", "name of the folder and of the context")
	flags.BoolVar(&f.standby, "standby", false, "add these machines as standbys, which never vote, and which the context doesn't use")
	flags.BoolVar(&f.renew, "renew", false, "replace the certificates in the folders of these machines, or of all")
	flags.BoolVar(&f.change, "change", false, "replace the saved --archive, --proxy or --env, for machines prepared from now on")
	cli.RequireValues(flags, "archive", "proxy", "env", "name")
	return cmd
}

// prepared is the JSON output of 'cairn cluster prepare'.
type prepared struct {
	Context string   `json:"context"`
	Written []string `json:"written"` // folder paths, as are Renewed and Kept
	Renewed []string `json:"renewed"`
	Kept    []string `json:"kept"`
	Next    []string `json:"next"` // commands for the user to run next
}

func prepare(a *cli.App, cmd *cobra.Command, requested *plan, f *prepareFlags) error {
	dir := clusterFolder(f.name)
	p, err := dir.readPlan()
	if err != nil {
		return err
	}
	isNewCluster := p == nil
	formerProxy := ""
	switch {
	case isNewCluster && (len(requested.Machines) == 0 || f.renew || f.change):
		return cli.Usagef(cmd, "there is no prepared cluster in %s: go to the directory that has it, or name the machines of a new one, such as db1 db2 db3", dir)
	case isNewCluster && f.standby:
		return cli.Usagef(cmd, "a standby joins a cluster: prepare the voters first, and then the standby with a second command")
	case isNewCluster:
		p = requested
		err = requested.found()
	default:
		formerProxy = p.proxyURL()
		err = p.extend(requested, f.change)
	}
	if err != nil {
		return cli.Usagef(cmd, "%v", err)
	}

	known, err := cli.ReadContexts()
	if err != nil {
		return err
	}
	saved, hasContext := known.Contexts[f.name]
	isOwnContext := dir.hasAuthority(saved.CA) || !isNewCluster && p.isAt(saved.Nodes) // matching by address covers users who supply their own CA
	if hasContext && !isOwnContext && !slices.Contains(saved.Nodes, formerProxy) {
		return cli.Usagef(cmd, "the context %s belongs to a cluster that is not in the folder %s here: go to the directory that has its folder, or choose another --name", f.name, dir)
	}

	if err := dir.writeShared(p, isNewCluster); err != nil {
		return err
	}
	machines := requested.Machines
	if len(machines) == 0 {
		machines = p.Machines
	}
	done := &prepared{Context: f.name}
	for _, m := range machines {
		if err := dir.writeMachine(p, p.find(m.Name), f.renew, done); err != nil {
			return err
		}
	}

	newProxy := f.change && requested.Proxy != ""
	if p.Proxy != "" {
		renew := f.renew && len(requested.Machines) == 0 || newProxy && !dir.certifiesProxy(p)
		if err := dir.writeProxy(p, renew, done); err != nil {
			return err
		}
	}

	update := func(known *cli.Contexts) error { return dir.updateContext(known, p, requested.Machines, newProxy) }
	if err := cli.ChangeContexts(update); err != nil {
		return err
	}
	text := done.describe(dir, p, machines, saved.Token != "")
	if f.change {
		text += changeNotice
	}
	return a.PrintDone(done, "%s", words.PrintableLines(text))
}

// changeNotice describes what --change leaves to the operator.
const changeNotice = `
machines that were prepared earlier keep their old settings: edit node.env in their folders and in /etc/cairn, and restart them
(CAIRN_ARCHIVE is the archive, and CAIRN_ADVERTISE_HTTP the proxy). For a new proxy, also --renew their certificates
`

// updateContext creates the cluster's context if it does not exist. Unless the cluster is behind a proxy, it also adds
// the given machines to an existing context. If newProxy is set, it replaces the context's addresses.
func (dir clusterFolder) updateContext(known *cli.Contexts, p *plan, machines []machine, newProxy bool) error {
	saved, hasContext := known.Contexts[string(dir)]
	if !hasContext {
		ca, err := os.ReadFile(dir.path("ca.crt"))
		if err != nil {
			return err
		}
		saved.CA = string(ca)
		machines = p.Machines
	}
	if newProxy {
		saved.Nodes = nil
		saved.Pin = false
		machines = p.Machines
	}
	if p.Proxy == "" {
		for _, m := range machines {
			if !p.find(m.Name).Standby && !slices.Contains(saved.Nodes, m.url()) {
				saved.Nodes = append(saved.Nodes, m.url())
			}
		}
	} else if !hasContext || newProxy {
		saved.Nodes = []string{p.proxyURL()}
		saved.Pin = true
	}
	known.Contexts[string(dir)] = saved
	return nil
}

// describe returns a human-readable summary with the next steps, and records their commands in d.Next.
func (d *prepared) describe(dir clusterFolder, p *plan, machines []machine, hasToken bool) string {
	var b strings.Builder
	list := func(what string, folders []string) {
		if len(folders) > 0 {
			fmt.Fprintf(&b, "%s %s\n", what, strings.Join(folders, ", "))
		}
	}
	step := func(title string, commands ...string) {
		d.Next = append(d.Next, commands...)
		fmt.Fprintf(&b, "\n%s:\n  %s\n", title, strings.Join(commands, "\n  "))
	}
	list("wrote", d.Written)
	list("renewed the certificates in", d.Renewed)
	list("changed nothing in", d.Kept)
	fmt.Fprintf(&b, "keep the folder %s secret, and a copy of it in a safe place\n", dir)
	if p.Archive == "" {
		b.WriteString("there is no archive, so only 'cairn backup' makes backups\n")
	}
	if p.Expect%2 == 0 {
		fmt.Fprintf(&b, "%d voters survive no more failures than %d\n", p.Expect, p.Expect-1)
	}

	var copies, installs []string
	for _, m := range machines {
		host := m.Name
		folder := dir.path(m.id())
		deb := " " + packageFile()
		if strings.Contains(host, ":") {
			host = "[" + host + "]"
		}
		if slices.Contains(d.Renewed, folder) {
			deb = ""
		}
		copies = append(copies, fmt.Sprintf("scp -r %s%s %s:", folder, deb, host))
		installs = append(installs, fmt.Sprintf("ssh -t %s sudo sh %s/install.sh%s", m.Name, m.id(), deb))
	}
	step("install each folder on its machine", slices.Concat(copies, installs)...)
	if proxy := dir.path(proxyFolder); slices.Contains(d.Written, proxy) || slices.Contains(d.Renewed, proxy) {
		fmt.Fprintf(&b, "\ninstall the files in %s on the proxy at %s, as described in docs/deploy.md\n", proxy, p.proxyURL())
	}
	if hasToken {
		step("then check the cluster", "cairn cluster status --context "+d.Context)
		return b.String()
	}
	step("then create your token and append an event",
		"cairn context use "+d.Context,
		fmt.Sprintf("cairn token create admin --admin --secret-file %s | cairn context add %s --token-file -", dir.path("secret"), d.Context),
		`cairn append account-42 --type FundsDeposited --data '{"amount":100}'`)
	return b.String()
}

// packageFile returns the name of the Debian package in the working directory. If there is not exactly one, it returns a placeholder.
func packageFile() string {
	found := ""
	if all, _ := filepath.Glob("cairn_*.deb"); len(all) == 1 { // Glob fails only on a malformed pattern
		found = shellWord(all[0])
	}
	return cmp.Or(found, "cairn_VERSION_amd64.deb")
}

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

func NewCluster(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Inspect the cluster and manage its members",
		Long:  "Prepare, inspect or resize a cluster, finalize an upgrade, transfer leadership or remove a member.",
		Example: `  cairn cluster status
  cairn cluster size 5
  cairn cluster upgrade
  cairn cluster transfer node-2
  cairn cluster remove node-3`,
	}
	cli.AsParent(cmd)
	cmd.AddCommand(newUpgrade(a), &cobra.Command{
		Use:   "status",
		Short: "Show the members and their progress",
		Long: `Show the members, the leader and each member's applied position, as seen by the node that
responds. Also show how many failures the cluster can currently tolerate, until when an
upgrade can be rolled back, and certificates that expire within 14 days.`,
		Example: `  cairn cluster status
  cairn cluster status --node 127.0.0.1:7020 --output json`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return clusterStatus(cmd.Context(), a) },
	}, &cobra.Command{
		Use:   "size N",
		Short: "Set the number of voters",
		Long: `Set the number of Raft voters. Additional nodes are non-voters: they replicate all data,
and one of them is promoted to replace a dead voter, unless it runs with -standby. Three
voters tolerate one failure, and five tolerate two. An even number tolerates no more
failures than the odd number below it.`,
		Example: `  cairn cluster size 5`,
		RunE: func(cmd *cobra.Command, args []string) error {
			size, err := strconv.Atoi(strings.Join(args, " "))
			if err != nil {
				return cli.Usagef(cmd, "size takes the number of voters")
			}
			return a.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error { return clusterSize(ctx, a, c, size) })
		},
	}, &cobra.Command{
		Use:   "transfer [NODE]",
		Short: "Transfer leadership to another member",
		Long: `Transfer Raft leadership to NODE or, if NODE is omitted, to the most suitable member. This
overrides the nodes' -leader-zone until the next election, and at most for an hour.`,
		Example: `  cairn cluster transfer
  cairn cluster transfer node-2`,
		Args: func(cmd *cobra.Command, args []string) error { // an empty argument, as from an unset shell variable, counts as omitted
			if len(args) > 1 {
				return cli.Usagef(cmd, "transfer takes the id of one member, not %d", len(args))
			}
			return nil
		},
		RunE: a.Handler(clusterTransfer),
	}, newRemove(a), newClusterReport(a))
	for _, sub := range cmd.Commands() {
		a.AcceptSecret(sub)
	}
	cmd.AddCommand(newPrepare(a), newDrill(a))
	return cmd
}

func newRemove(a *cli.App) *cobra.Command {
	live := false
	cmd := &cobra.Command{
		Use:   "remove NODE",
		Short: "Permanently remove a member from the cluster",
		Long: `Permanently remove a member from the cluster. It cannot rejoin with its data directory: to
reuse the machine, start the node with an empty one. A node that lost its disk and rejoined
is listed twice, and its ID selects the dead server. You can also specify a server ID, which
'cairn cluster status -o json' shows.

Repeating a removal that has succeeded is safe: if the node has rejoined since, the command
fails and changes nothing. To remove that node again, specify its server ID, or add --live if
it is running. After a failure, retry with the server ID that the message names, because the
leader may have dropped the dead server by itself.`,
		Example: `  cairn cluster remove node-3
  cairn cluster remove node-3~5f3a01bc`,
		Args: cli.ExactArgs(1, "the id of one member; 'cairn cluster status' lists them"),
		RunE: a.Handler(func(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
			return clusterRemove(ctx, a, c, args[0], live)
		}),
	}
	cmd.Flags().BoolVar(&live, "live", false, "remove the running server with this ID, even if an earlier one was removed")
	return cmd
}

func newUpgrade(a *cli.App) *cobra.Command {
	hold := false
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Finalize or postpone a cluster upgrade",
		Long: `Finalize an upgrade by activating the latest cluster version that all nodes support. Until
then, any node can be rolled back to its previous release. Unless you use --hold, the cluster
does this automatically an hour after its last node is upgraded (cairn-node -upgrade-after).`,
		Example: `  cairn cluster upgrade --hold    # before or while nodes are upgraded
  cairn cluster upgrade`,
		Args: cli.NoArgs,
		RunE: a.Request(func(ctx context.Context, c *client.Client, _ []string) error { return clusterUpgrade(ctx, a, c, hold) }),
	}
	cmd.Flags().BoolVar(&hold, "hold", false, "keep the cluster version until you run the command without --hold")
	return cmd
}

func clusterUpgrade(ctx context.Context, a *cli.App, c *client.Client, hold bool) error {
	upgrade, text := c.Upgrade, "is active"
	if hold {
		upgrade, text = c.HoldUpgrade, "stays active until 'cairn cluster upgrade'"
	}
	if err := upgrade(ctx); err != nil {
		return explainChange("upgrade", "", err)
	}
	s, err := c.Discover(ctx)
	if err != nil {
		return err
	}
	number := ""
	if s.ClusterVersion > 0 { // older nodes do not report the cluster version
		number = fmt.Sprintf(" %d", s.ClusterVersion)
	}
	return a.PrintDone(struct {
		ClusterVersion uint32 `json:"cluster_version,omitzero"`
		Held           bool   `json:"held"`
	}{s.ClusterVersion, hold}, "cluster version%s %s\n", number, text)
}

// originText names the log from which this one was restored or recovered. It returns "" if there is none.
func originText(s *client.Cluster) string {
	if len(s.Ancestors) == 0 {
		return ""
	}
	parent := s.Ancestors[len(s.Ancestors)-1]
	return fmt.Sprintf("this log was restored or recovered from log %s at position %d\n", words.Printable(parent.Log), parent.Position)
}

// upgradeText describes a pending upgrade and a hold. It returns "" if there is neither.
func upgradeText(s *client.Cluster) string {
	if s.Upgrade == nil && !s.UpgradeHeld {
		return ""
	}
	u := cmp.Or(s.Upgrade, new(client.Upgrade))
	text := fmt.Sprintf("cluster version %d", s.ClusterVersion)
	if u.Held || s.UpgradeHeld {
		text += ", held until 'cairn cluster upgrade'"
	}
	switch {
	case len(u.WaitsFor) > 0:
		text += fmt.Sprintf("; version %d waits until these nodes run and support it: %s", u.Version, words.Printable(strings.Join(u.WaitsFor, ", ")))
	case !u.At.IsZero():
		text += fmt.Sprintf("; version %d follows at %s", u.Version, u.At.Local().Format("2006-01-02 15:04:05"))
	}
	return text + "\n"
}

// secretText describes a rotation of the cluster secret in progress and any unencrypted traffic between nodes. It
// returns "" if there is neither.
func secretText(s *client.Cluster) string {
	u := s.Secret
	if u == nil {
		return ""
	}
	text := ""
	waits := words.Printable(strings.Join(u.WaitsFor, ", "))
	switch {
	case u.Next != "":
		text = fmt.Sprintf("secret %s is in use; %s replaces it when these nodes have it: %s\n", words.Printable(u.InUse), words.Printable(u.Next), waits)
	case u.Former && waits != "":
		text = fmt.Sprintf("secret %s is in use; the old one stays valid until these nodes use the new one: %s\n", words.Printable(u.InUse), waits)
	case u.Former:
		text = fmt.Sprintf("secret %s is in use; the old one stays valid for some seconds\n", words.Printable(u.InUse))
	}
	if len(u.Plain) > 0 {
		text += fmt.Sprintf("not encrypted before cluster version 3: traffic to %s\n", words.Printable(strings.Join(u.Plain, ", ")))
	}
	return text
}

// clockText describes clock skew among members, and event times ahead of the clocks. It returns "" if there is neither.
func clockText(s *client.Cluster) string {
	text := ""
	length := func(seconds float64) time.Duration {
		return time.Duration(seconds * float64(time.Second)).Abs().Round(time.Second)
	}
	for _, m := range s.Members {
		switch name := words.Printable(cli.MemberName(s, m)); {
		case m.ClockOff > 0:
			text += fmt.Sprintf("the clock of %s is %s ahead\n", name, length(m.ClockOff))
		case m.ClockOff < 0:
			text += fmt.Sprintf("the clock of %s is %s behind\n", name, length(m.ClockOff))
		}
	}
	if s.TimeAhead > 0 {
		text += fmt.Sprintf("the newest event's time is %s ahead of the clocks; until they reach it, event times advance at half speed, and leases of workers last up to twice as long\n", length(s.TimeAhead))
	}
	return text
}

// diskText lists the members that are low on disk space. It returns "" if there are none.
func diskText(s *client.Cluster) string {
	text := ""
	for _, m := range s.Members {
		if d := m.Disk; d != nil && d.State != "ok" {
			why := cmp.Or(words.Printable(d.Cause), fmt.Sprintf("%s free, %s are reserved", words.Bytes(d.Free), words.Bytes(d.Reserve)))
			text += fmt.Sprintf("the disk of %s is %s: %s\n", words.Printable(cli.MemberName(s, m)), words.Printable(d.State), why)
		}
	}
	if s.DiskFull {
		text += "appends are rejected until there is free space: too few voters have any\n"
	}
	return text
}

// certificateNotice is how long before expiry the status warns about a certificate. The alert CairnCertificateExpires
// uses the same threshold.
const certificateNotice = 14 * 24 * time.Hour

// certificateText lists certificates that have expired or soon will. It returns "" if there are none. A node reports only the
// earliest date of its certificates, their chains and their CAs.
func certificateText(s *client.Cluster) string {
	text := ""
	now := cmp.Or(s.Time, time.Now())
	for _, m := range s.Members {
		until := m.CertificateExpires
		if until.IsZero() || until.Sub(now) > certificateNotice {
			continue
		}
		verb := "expires"
		if until.Before(now) {
			verb = "has expired"
		}
		text += fmt.Sprintf("the certificate of %s, or its CA, %s at %s: replace the one with that date, and the running node loads it\n",
			words.Printable(cli.MemberName(s, m)), verb, until.Local().Format("2006-01-02 15:04:05"))
	}
	return text
}

// problemText lists the faults that health probes have found, and the background tasks that keep failing.
func problemText(s *client.Cluster) string {
	text := ""
	for _, p := range s.Problems {
		text += words.Printable(fmt.Sprintf("problem (%s): %s", p.Kind, p.Detail)) + "\n"
	}
	for _, f := range s.FailingTasks {
		text += words.Printable(fmt.Sprintf("the %s task of %s has been failing since %s: %s",
			f.Task, f.Node, f.Since.Local().Format(time.DateTime), cmp.Or(f.Error, "see the node's log output"))) + "\n"
	}
	return text
}

// silentText lists the errors of unresponsive members. It returns "" if all members respond or no cause is known.
func silentText(s *client.Cluster) string {
	text := ""
	for _, m := range s.Members {
		if m.Repair != "" {
			text += fmt.Sprintf("%s: %s\n", words.Printable(cli.MemberName(s, m)), words.Printable(m.Repair))
		} else if m.Error != "" {
			text += fmt.Sprintf("%s does not respond: %s\n", words.Printable(cli.MemberName(s, m)), words.Printable(m.Error))
		}
	}
	return text
}

// zoneText describes whether the cluster survives the loss of a zone, and the leader zone. It returns "" if z is nil.
func zoneText(z *api.Zones) string {
	if z == nil {
		return ""
	}
	text := "zones: the cluster may not survive the loss of a zone"
	if z.SurvivesLoss {
		text = "zones: the cluster survives the loss of any one zone"
	} else if len(z.Critical) > 0 {
		text = "zones: the loss of " + strings.Join(z.Critical, " or ") + " stops the cluster"
	}
	if len(z.Unassigned) > 0 {
		text += "; without -zone: " + strings.Join(z.Unassigned, ", ")
	}
	if z.Notice != "" {
		return words.Printable(text) + "\n" + words.Printable(z.Notice) + "\n"
	}
	if z.LeaderZone != "" {
		text += "; the leader zone is " + z.LeaderZone
	}
	return words.Printable(text) + "\n"
}

// standbyText lists standbys that are unreachable or are still voters. It returns "" if there are none.
func standbyText(s *client.Cluster) string {
	text := ""
	for _, m := range s.Members {
		switch name := words.Printable(cli.MemberName(s, m)); {
		case !m.Standby:
		case m.Role != "non-voter":
			text += fmt.Sprintf("%s runs with -standby: it gives up its vote as soon as two other voters are alive; to keep it a voter, restart it without the flag\n", name)
		case !m.Alive:
			text += fmt.Sprintf("the standby %s is unreachable and receives no new events\n", name)
		}
	}
	return text
}

// archiveText describes the archive's latest restorable time and lists the nodes that cannot write to it.
func archiveText(s *client.Cluster) string {
	switch {
	case s.Archive == nil && s.Size == 0: // there is nothing to archive
		return ""
	case s.Archive == nil:
		return "archive: none, so only 'cairn backup' makes backups\n"
	}
	text := "archive: it is not known yet what can be restored\n"
	if at := s.Archive.Restorable; !at.IsZero() {
		text = fmt.Sprintf("archive: everything up to %s can be restored, %s ago\n", at.Local().Format("2006-01-02 15:04:05"), max(0, cmp.Or(s.Time, time.Now()).Sub(at)).Round(time.Second))
	}
	if s.Archive.Notice != "" {
		text += words.Printable(s.Archive.Notice) + "\n"
	}
	for _, m := range s.Members {
		if m.ArchiveError != "" {
			text += fmt.Sprintf("%s cannot write to the archive: %s\n", words.Printable(cli.MemberName(s, m)), words.Printable(m.ArchiveError))
		}
	}
	return text
}

func clusterStatus(ctx context.Context, a *cli.App) error {
	c, s, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if !a.Text() {
		return a.PrintJSON(s)
	}
	fmt.Fprintf(a.Stdout, "log %s, term %d, leader %s\n%s\n%s%s%s%s%s%s%s%s%s\n", words.Printable(cmp.Or(s.Log, "none")), s.Term, words.Printable(cmp.Or(s.Leader, "none")), healthText(&s),
		zoneText(s.Zones)+problemText(&s)+originText(&s)+silentText(&s), standbyText(&s), certificateText(&s), cli.PausedNotice(&s), upgradeText(&s), secretText(&s), clockText(&s), diskText(&s), archiveText(&s))
	return printMemberTable(a, s)
}

func printMemberTable(a *cli.App, s client.Cluster) error {
	columns := []string{"NODE", "ROLE", "ALIVE", "APPLIED", "LAG", "VERSION", "HTTP"}
	if s.Zones != nil {
		columns = append(columns, "ZONE")
	}
	t := cli.NewTable(a.Stdout, columns...)
	for _, m := range s.Members {
		alive := cli.Styled("yes", cli.Green)
		role := cli.Styled(m.Role, cli.Plain)
		if !m.Alive {
			alive = cli.Styled("no", cli.Red)
		}
		if m.Role == "leader" {
			role.Style = cli.Bold
		}
		if m.Standby && m.Role == "non-voter" {
			role.Value = "non-voter (standby)"
		}
		cells := []any{cli.Styled(cli.MemberName(&s, m), cli.Cyan), role, alive, m.Applied, m.Lag, m.Version, cmp.Or(m.HTTP, m.StandbyHTTP), m.Zone}
		t.Row(cells[:len(columns)]...)
	}
	return t.Flush()
}

// healthText describes how many failures the cluster can tolerate and which voters are dead or missing.
func healthText(s *client.Cluster) string {
	voters := 0
	alive := 0
	writable := 0 // voters that are alive and have free disk space
	var dead, damaged []string
	for _, m := range s.Members {
		if m.Role == "non-voter" {
			continue
		}
		voters++
		if m.Repair != "" {
			damaged = append(damaged, words.Printable(cli.MemberName(s, m)))
			continue
		}
		if !m.Alive {
			dead = append(dead, words.Printable(cli.MemberName(s, m)))
			continue
		}
		alive++
		if m.Disk == nil || m.Disk.State == "ok" {
			writable++
		}
	}
	if voters == 0 {
		if s.Reason != "" {
			return "no cluster yet: " + words.Printable(s.Reason)
		}
		return "no cluster yet"
	}
	text := fmt.Sprintf("%d of %d voters alive", alive, voters)
	if writable < alive {
		text += fmt.Sprintf(", %d with free disk space", writable)
	}
	text += ": "
	tooFew := writable <= voters/2
	switch {
	case s.Reason != "" && (tooFew || s.Leader != ""): // a reason despite a leader means that a restored node is waiting for the others
		return text + words.Printable(s.Reason)
	case tooFew:
		text += "too few to write"
	case s.Leader == "" && s.Term > 0:
		text += "this node has no leader"
	case s.Survives == 0:
		text += "one more failure stops the cluster"
	default:
		text += fmt.Sprintf("the cluster survives %s", words.Counted(s.Survives, "failure"))
	}
	if len(dead) > 0 {
		text += "; dead: " + strings.Join(dead, ", ")
	}
	if len(damaged) > 0 {
		text += "; damaged: " + strings.Join(damaged, ", ")
	}
	if voters < s.Size {
		text += fmt.Sprintf("; it should have %d voters", s.Size)
	}
	return text
}

func clusterSize(ctx context.Context, a *cli.App, c *client.Client, size int) error {
	if err := c.Resize(ctx, size); err != nil {
		return explainChange("size", "", err)
	}
	more := ""
	if size%2 == 0 {
		more = fmt.Sprintf("; an even number survives no more failures than %d", size-1)
	}
	return a.PrintDone(map[string]int{"size": size}, "the cluster will have %s%s\n", words.Counted(size, "voter"), more)
}

func clusterTransfer(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	to := strings.Join(args, "")
	if err := c.Transfer(ctx, to); err != nil {
		return explainChange("transfer", to, err)
	}
	s, err := c.Discover(ctx)
	if err != nil {
		return err
	}
	leader := cmp.Or(s.Leader, to) // an impaired node may not follow the new leader
	return a.PrintDone(map[string]string{"leader": leader}, "%s is the leader\n", words.Printable(cmp.Or(leader, "another node")))
}

func clusterRemove(ctx context.Context, a *cli.App, c *client.Client, name string, live bool) error {
	target := name
	if live {
		s, err := c.Cluster(ctx)
		if err != nil {
			return fmt.Errorf("remove: %w", err)
		}
		target = cmp.Or(liveServer(s.Members, name), name)
	}
	server, err := c.RemoveServer(ctx, target)
	if err != nil {
		return explainChange("remove", name, err)
	}
	return a.PrintDone(map[string]string{"removed": name, "server": server}, "removed %s; keep its data directory if it was restored or recovered, because it may have other events\n", words.Printable(server))
}

// liveServer returns the server ID of the live member with the given node ID, or "" unless there is exactly one.
func liveServer(members []api.Member, id string) string {
	var servers []string
	for i := range members {
		if m := &members[i]; m.ID == id && m.Alive {
			servers = append(servers, m.Server)
		}
	}
	if len(servers) != 1 {
		return ""
	}
	return servers[0]
}

// explainChange adds context to the error of a cluster or membership change. If member is empty, a 404 means that the
// route is missing because the responding node or the leader runs an older release.
func explainChange(what, member string, err error) error {
	if client.IsNotFound(err) && member == "" {
		err = errors.New("the nodes run an older release that does not support this: upgrade them first")
	} else if p, ok := errors.AsType[*client.Problem](err); ok && client.IsNotFound(err) {
		err = fmt.Errorf("%s; 'cairn cluster status' lists them", cli.ProblemDetail(p))
	}
	return fmt.Errorf("%s: %w", what, err)
}

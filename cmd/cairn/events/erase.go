package events

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

type eraseFlags struct {
	client.ErasureRequest
	removalFlags
	status, certificate string // erasure IDs passed to --status and --certificate
	list, wait          bool
	waitLimit           time.Duration // --timeout if it was given; 0 means no limit
	resumeFile          string        // see planErasure
	rowPositions        []uint64      // read from resumeFile
}

func NewErase(a *cli.App) *cobra.Command {
	var f eraseFlags
	cmd := &cobra.Command{
		Use:   "erase [POSITION…]",
		Short: "Permanently erase event payloads (GDPR erasure)",
		Long: `Erase the data and metadata of events, selected by position, stream, prefix or tag. Selectors
are combined as a union: --stream does not narrow --tag. If a person is identified only inside
event data, use --row with a projection that is keyed by that value. It selects only the
events with that value, so add --whole-streams to erase the rest of their streams. This
skips shared streams, which contain events of another row or another tag of the same kind.
The command lists the streams and tags under which data remains.

From then on no node returns the data. Affected rows are recomputed without the events, so
totals change; --dry-run shows an example. The nodes then overwrite the data in their files.
Position, type, ID, tags and stream name remain, so all proofs stay valid. The command
warns about names that may identify a person.

An erasure cannot be undone. The --reason text is stored permanently, so do not include
personal data in it. Events appended later are not erased: run the command again for them.

A pending timer that has a selected event is erased as a whole and never fires, so its events
for other streams are not appended either. The plan lists such timers.

--end-processes first terminates the workflows that the selected events started, and also erases
their steps and timers. It runs no compensation, so cancel workflows that need it first.

--wait waits until the data is gone from all files, and exits with 1 if selected events,
timers or workflows remain. It waits for nodes that are down, unless you set --timeout.

--status shows the progress of each node. --certificate writes a statement of erasure for
your records. It also lists what the erasure does not cover, such as old backups and exports.

The length of the data remains, as does a salted digest that does not reveal it. The source
and ID of a CloudEvent leave a fingerprint, so anyone who guesses both can confirm the guess.
A row that depends on an erased event stops. To avoid that, write state.?total.orValue(0)
instead of state.total. The 'cairn sql' cache is purged at its next query.`,
		Example: `  cairn erase --tag customer:9 --dry-run
  cairn erase --tag customer:9 --stream customer-9 --reason 'request 2026-17'
  cairn erase --projection email --row ann@example.org --whole-streams --reason 'request 2026-17'
  cairn erase --tag customer:9 --whole-streams --end-processes --reason 'request 2026-17' --wait
  cairn erase 1041 1042 --reason 'sent by mistake' --yes
  cairn erase 1041@0192f0c1-7c1e-7000-8000-000000000001 --reason 'sent by mistake'
  cairn erase --status 0192f0c1-7c1e-7000-8000-000000000001`,
		RunE: func(cmd *cobra.Command, args []string) error { return erase(a, cmd, &f, args) },
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.Streams, "stream", nil, "erase the events of this stream; repeatable")
	flags.StringVar(&f.StreamPrefix, "prefix", "", "erase the events of all streams whose names have this prefix")
	flags.StringArrayVar(&f.Tags, "tag", nil, "erase the events with this tag; repeatable")
	flags.StringVar(&f.Projection, "projection", "", "with --row: erase the events of a row of this projection")
	flags.StringVar(&f.Row, "row", "", "row key, such as an email address that appears only in event data")
	flags.BoolVar(&f.WholeStreams, "whole-streams", false, "also erase the other events of these events' streams, unless a stream is shared")
	flags.BoolVar(&f.EndProcesses, "end-processes", false, "terminate the workflows that these events started, without compensation, and erase their steps")
	flags.BoolVar(&f.wait, "wait", false, "wait until the data is gone from all files, and verify that nothing selected remains")
	flags.StringVar(&f.Reason, "reason", "", "reason, stored permanently in the log; do not include personal data")
	flags.StringVar(&f.By, "by", "", "requester, stored permanently in the log (default: your user name)")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show what would be erased")
	flags.BoolVar(&f.yes, "yes", false, "don't ask for confirmation")
	flags.BoolVar(&f.list, "list", false, "list all erasures")
	flags.StringVar(&f.status, "status", "", "show the progress of the erasure with this id")
	flags.StringVar(&f.certificate, "certificate", "", "write the statement for the erasure with this id")
	cli.RequireValues(flags, "stream", "prefix", "tag", "projection", "row", "status", "certificate")
	cli.MarkSettings(flags, "by")
	return cmd
}

func erase(a *cli.App, cmd *cobra.Command, f *eraseFlags, args []string) error {
	positions, err := cli.ParsePositions(args)
	if err != nil {
		return cli.Usagef(cmd, "%v", err)
	}
	for i, at := range positions {
		if i > 0 && at.Log != f.Log {
			return cli.Usagef(cmd, "specify positions of one log at a time")
		}
		f.Positions = append(f.Positions, at.Position)
		f.Log = at.Log
	}
	if (f.Row == "") != (f.Projection == "") {
		return cli.Usagef(cmd, "--projection and --row must be used together")
	}

	selectsEvents := len(args)+len(f.Streams)+len(f.Tags) > 0 || f.StreamPrefix+f.Row != ""
	chosen := 0
	for _, given := range []bool{selectsEvents, f.status != "", f.certificate != "", f.list} {
		if given {
			chosen++
		}
	}
	if chosen != 1 {
		return cli.Usagef(cmd, "select events with positions, --stream, --prefix, --tag or --row, or use one of --status, --certificate and --list")
	}
	inspects := f.list || f.status != "" || f.certificate != ""
	if inspects && (f.wait || f.EndProcesses) {
		return cli.Usagef(cmd, "--wait and --end-processes need a selection of events; repeat the original command with them; %s", erasedRowAdvice)
	}
	if cmd.Flags().Changed("timeout") {
		f.waitLimit = a.Timeout
	}
	ctx := cmd.Context()
	switch {
	case f.list:
		return a.WithClient(ctx, func(ctx context.Context, c *client.Client) error { return listErasures(ctx, a, c) })
	case f.status != "":
		return a.WithClient(ctx, func(ctx context.Context, c *client.Client) error { return erasureStatus(ctx, a, c, f.status) })
	case f.certificate != "":
		return a.WithClient(ctx, func(ctx context.Context, c *client.Client) error { return certificate(ctx, a, c, f.certificate) })
	case f.Reason == "" && !f.dryRun:
		return cli.Usagef(cmd, "--reason is required; it is stored permanently in the log")
	}

	if err := eraseEvents(ctx, a, f); err != nil {
		return err
	}
	if !f.dryRun && f.resumeFile != "" {
		_ = os.Remove(f.resumeFile) // it may not exist
	}
	return nil
}

// printPreview prints the selection and its plan, and reports whether the erasure would erase events or end workflows.
func (f *eraseFlags) printPreview(w io.Writer, p *client.ErasurePlan) bool {
	var all []string
	for _, stream := range f.Streams {
		all = append(all, "all events of stream "+words.Printable(stream))
	}
	if f.StreamPrefix != "" {
		all = append(all, "all events of the streams that begin with "+words.Printable(f.StreamPrefix))
	}
	for _, tag := range f.Tags {
		all = append(all, "all events with tag "+words.Printable(tag)+" in any stream")
	}
	if f.Row != "" {
		all = append(all, "all events of row "+words.Printable(f.Row)+" of projection "+words.Printable(f.Projection))
	}
	if len(all) > 1 {
		fmt.Fprintf(w, "%s:\n", strings.Join(all, ", and "))
	}

	erases := printPlan(w, p, f.WholeStreams)
	ends := printStarted(w, p.Started, f.EndProcesses)
	if f.Row != "" && p.Events+p.Erased == 0 {
		fmt.Fprintln(w, erasedRowAdvice)
		cli.PrintList(w, "erasures with this reason, newest first", p.Repeats, "  'cairn erase --status ID' shows whether one is complete")
	}
	return erases || ends
}

func eraseEvents(ctx context.Context, a *cli.App, f *eraseFlags) error {
	makePlan := func(ctx context.Context, c *client.Client) (client.ErasurePlan, error) {
		p, err := f.planErasure(ctx, c)
		if err == nil && f.wait {
			err = checkVerifiable(f, &p)
		}
		return p, explainErasure(err)
	}
	plan, agreed, err := agreeTo(ctx, a, f.removalFlags, "permanently erase these events?", makePlan, f.printPreview)
	if !agreed {
		return err
	}
	if f.Log == "" && len(f.Positions) > 0 { // pin the plan's log ID, so that nothing is erased if the log has been replaced since
		f.Log = plan.Log
	}
	if err := f.saveRow(&plan); err != nil {
		fmt.Fprintf(a.Stderr, "cairn: this command cannot be repeated if it is interrupted: %v\n", err)
	}
	f.By = requester(f.By)
	var e client.Erasure
	err = toRemove(ctx, a, func(ctx context.Context, c *client.Client) (err error) {
		e, err = c.Erase(ctx, f.ErasureRequest)
		return explainErasure(err)
	})
	if err != nil {
		return err
	}
	if f.wait {
		return awaitErasure(ctx, a, f, e)
	}
	return a.PrintDone(e, "%sto see when they are gone from all files: cairn erase --status %s\n", erasedText(&e, f.WholeStreams), words.Printable(e.ID))
}

// requester returns the value of --by, which defaults to the user's name.
func requester(by string) string {
	if u, err := user.Current(); by == "" && err == nil {
		return u.Username
	}
	return by
}

// explainErasure rewords the error for a position from another log, because the default advice applies only to reads.
func explainErasure(err error) error {
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == client.CodeLogChanged {
		return fmt.Errorf("%s; nothing was erased", cli.ProblemDetail(p))
	}
	return err
}

// printPlan prints an erasure plan and reports whether there is anything left to erase. whole is the value of
// --whole-streams.
func printPlan(w io.Writer, p *client.ErasurePlan, whole bool) bool {
	switch {
	case p.Events+p.Erased == 0 && len(p.Repeats) > 0:
		fmt.Fprintln(w, "there are no such events: the row is erased already, or its key is mistyped")
		return false
	case p.Events == 0 && p.Erased == 0:
		fmt.Fprintln(w, "there are no such events; check the name")
		return false
	case p.Events == 0:
		fmt.Fprintf(w, "there is nothing left to erase; %s erased already\n", words.Plural(p.Erased, "event is", "events are"))
		fmt.Fprint(w, leftText(p, whole))
		return false
	}
	where := "at position " + words.Thousands(p.First)
	if p.Last > p.First {
		where = fmt.Sprintf("at positions %s to %s", words.Thousands(p.First), words.Thousands(p.Last))
	}
	fmt.Fprintf(w, "%s with %s of data, %s\n", words.Counted(p.Events, "event"), words.Bytes(p.Bytes), where)
	if p.Erased > 0 {
		fmt.Fprintf(w, "%s erased already\n", words.Plural(p.Erased, "event is", "events are"))
	}
	cli.PrintList(w, "this includes all events of these streams", p.Whole)
	printLostTimers(w, p.LostTimers)
	fmt.Fprint(w, leftText(p, whole))
	cli.PrintList(w, "projections that are recomputed without them", p.Projections,
		"their rows will no longer reflect these events: sums and other values change")
	cli.PrintList(w, "consumer groups that have not handled all of these events", p.Groups,
		"  their workers will skip these events or get them without data; to avoid that, let them finish first: see 'cairn group show'")
	if row := p.Changed; row != nil {
		fmt.Fprintf(w, "  for example %s of %s: now %s, afterwards %s\n", words.Printable(row.Key), words.Printable(row.Projection), words.Printable(string(row.Before)), words.Printable(string(row.After)))
	}
	cli.PrintEach(w, "these rows will stop, because their remaining events can't be applied without the erased data; a definition that does not need the data avoids that:",
		p.Stops, cli.StoppedRowText)
	cli.PrintEach(w, "these guarded rows will disappear, so guards may reject later events for them; append any closing event before you erase:",
		p.Removed, func(r api.RemovedRow) string { return words.Printable(r.Key) + " of " + words.Printable(r.Projection) })
	if p.MoreRemoved {
		fmt.Fprintln(w, "  and more: this list was cut short")
	}
	printNeeding(w, p.Processes)
	printIdentifying(w, p.Identifying)
	return true
}

// printLostTimers lists the pending timers whose unselected events will not be appended.
func printLostTimers(w io.Writer, all *client.LostTimers) {
	if all == nil {
		return
	}
	title := "this includes " + words.Counted(all.Count, "pending timer") + " with unselected events, which will never be appended, because a timer is erased as a whole:"
	cli.PrintEach(w, title, all.First, func(t client.LostTimer) string {
		return fmt.Sprintf("%s, due at %s: %s for %s", t.ID, t.At.Format(time.RFC3339), words.Counted(t.Events, "event"), strings.Join(t.Streams, ", "))
	})
	if more := all.Count - len(all.First); more > 0 {
		fmt.Fprintf(w, "  and %s more\n", words.Thousands(more))
	}
	fmt.Fprintln(w, "  to keep those events, first replace each timer with one that has only them; 'cairn timer show ID' prints a timer")
}

// leftText describes related data that an erasure does not cover, and how to erase it too. whole is the value of
// --whole-streams.
func leftText(p *client.ErasurePlan, whole bool) string {
	var b strings.Builder
	advice := "--whole-streams or --stream erases them, too"
	if whole {
		advice = "they appear to be shared with other people; 'cairn read' shows them, and --stream erases them anyway"
	}
	unshared := func(streams []string) []string {
		return slices.DeleteFunc(slices.Clone(streams), func(stream string) bool { return slices.Contains(p.Shared, stream) })
	}
	cli.PrintList(&b, "these streams have related events, which stay, and timers that may belong to other people", p.Shared,
		"  do not erase them whole; 'cairn read' shows the positions of the events")
	cli.PrintList(&b, "these streams also have other events or timers, which stay", unshared(p.Mixed), "  "+advice)
	cli.PrintList(&b, "these streams have other events with the same correlation id, and stay as they are", unshared(p.Related),
		"  they may repeat the erased data, as AI agents often do; 'cairn read' shows them, and --stream erases them, too")
	cli.PrintList(&b, "other events with these tags stay", p.Tagged, "  if a tag identifies the same person, --tag erases them, too")
	if p.MoreLeft {
		b.WriteString("more related data may remain: the search was cut short\n")
	}
	return b.String()
}

// printIdentifying warns of remaining names that may identify a person.
func printIdentifying(w io.Writer, names []string) {
	cli.PrintList(w, "names of streams, tags and ids stay, and these may identify a person", names)
}

func listErasures(ctx context.Context, a *cli.App, c *client.Client) error {
	all, err := c.Erasures(ctx)
	if err != nil {
		return err
	}
	t := a.NewTable("ID", "TIME", "EVENTS", "REASON")
	t.Limit = 0
	for _, e := range all {
		t.Add(e, e.ID, e.Time.Local().Format(time.DateTime), strconv.Itoa(e.Events), e.Reason)
	}
	return t.End()
}

func erasureStatus(ctx context.Context, a *cli.App, c *client.Client, id string) error {
	e, err := c.Erasure(ctx, id)
	if err != nil {
		return err
	}
	if !a.Text() {
		return a.PrintJSON(e)
	}
	fmt.Fprintf(a.Stdout, "%s, erased %s\n", words.Counted(e.Events, "event"), e.Time.Local().Format(time.DateTime))
	writeNodes(a.Stdout, &e)
	if e.Gone {
		_, err = fmt.Fprintln(a.Stdout, "no node has the data in any file")
	}
	return err
}

// writeNodes writes each node's progress on an erasure.
func writeNodes(w io.Writer, e *client.Erasure) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, n := range e.Nodes {
		fmt.Fprintf(t, "%s\t%s\n", words.Printable(n.Node), erasureStep(&n))
		if n.Checked != "" {
			fmt.Fprintf(t, "\tchecked: %s\n", words.Printable(n.Checked))
		}
		if n.Archive != nil {
			fmt.Fprintf(t, "\tarchive %s: %s\n", words.Printable(n.Archive.Place), archiveStep(n.Archive))
			writeEarlier(t, n.Archive)
		}
	}
	_ = t.Flush() // write errors are ignored, as they are for Fprintln
}

// writeEarlier writes an erasure's progress in the archives of ancestor logs, from which this log was restored or
// recovered.
func writeEarlier(w io.Writer, a *client.ErasureArchive) {
	for _, e := range a.EarlierLogs() {
		step := archiveStep(&client.ErasureArchive{Gone: e.Gone, KeptUntil: e.KeptUntil, Reason: e.Reason})
		if e.Last > e.Common {
			step += fmt.Sprintf("; not searched: events after position %s, which only this archive has", words.Thousands(e.Common))
		}
		fmt.Fprintf(w, "\tarchive %s, of another log: %s\n", words.Printable(e.Place), step)
	}
}

// reasons formats a node's explanation, which has a line for each cause, as one printable line.
func reasons(text string) string { return words.Printable(strings.ReplaceAll(text, "\n", "; ")) }

func archiveStep(a *client.ErasureArchive) string {
	switch {
	case a.Gone:
		return "gone from all files"
	case !a.KeptUntil.IsZero():
		return "a lock keeps old versions until " + a.KeptUntil.UTC().Format(time.RFC3339)
	case a.Reason != "":
		return "not yet: " + reasons(a.Reason)
	}
	return "not yet"
}

func erasureStep(n *client.ErasureNode) string {
	switch {
	case n.Error != "":
		return "unknown: " + reasons(n.Error)
	case n.Gone && n.Phase != "archive":
		return "gone from all files"
	case n.Failure != "" && n.Phase != "":
		return reasons("phase " + n.Phase + ": removal keeps failing: " + n.Failure)
	case n.Failure != "":
		return "hidden; removal keeps failing: " + reasons(n.Failure)
	case n.Phase != "":
		return reasons("phase " + n.Phase + ": " + n.Waiting)
	case n.Segments: // nodes up to release 0.6 report no phase
		return "overwritten in the log; older files of Raft, state and snapshots are being removed"
	case n.Released:
		return "hidden; being overwritten"
	case n.Projections:
		return "hidden; waiting until no node needs them"
	case n.Hidden:
		return "hidden; projections are being recomputed without them"
	}
	return "has not applied the erasure yet"
}

// certificate writes the statement of erasure, including the list of copies that the erasure does not cover.
func certificate(ctx context.Context, a *cli.App, c *client.Client, id string) error {
	e, err := c.Erasure(ctx, id)
	if err != nil {
		return err
	}
	s, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	if a.Output == "json" {
		return a.PrintJSON(struct {
			Log     string         `json:"log"`
			As      time.Time      `json:"as_of"`
			Erasure client.Erasure `json:"erasure"`
			Unseen  []string       `json:"unseen"`
		}{s.Log, time.Now().UTC(), e, NotCovered})
	}
	w := a.Stdout
	fmt.Fprintf(w, "STATEMENT OF ERASURE\n\nlog        %s\nerasure    %s\ndecided at position %d of the log, in stream $erasures\n", words.Printable(s.Log), words.Printable(e.ID), e.Position)
	fmt.Fprintf(w, "time       %s\nreason     %s\nby         %s\n", e.Time.UTC().Format(time.RFC3339), words.Printable(e.Reason), words.Printable(cmp.Or(e.By, "not specified")))
	if e.Caller != "" {
		fmt.Fprintf(w, "caller     %s, according to the token\n", words.Printable(e.Caller))
	}
	fmt.Fprintf(w, "events     %d%s", e.Events, selectionText(&e))
	fmt.Fprintf(w, "\nas of      %s\n\nNodes\n", time.Now().UTC().Format(time.RFC3339))
	writeNodes(w, &e)
	if e.Gone {
		fmt.Fprintln(w, "\nNo file of these nodes and archives contains data or meta of the events any more.")
	} else {
		fmt.Fprintln(w, "\nNOT COMPLETE: not all of these nodes and archives have removed data and meta of the events.")
	}
	fmt.Fprintln(w, "\nWhat this does not cover")
	for _, what := range NotCovered {
		fmt.Fprintln(w, "- "+what)
	}
	// The signed note is verified byte for byte, so it must not be escaped with printable. It contains only printable
	// text.
	_, err = fmt.Fprintf(w, "\nSigned by the responding node, with a key listed by GET /v1/keys\n\n%s", e.Statement)
	return err
}

// selectionText describes how an erasure's events were selected. It returns "" if no tag or stream was used.
func selectionText(e *client.Erasure) string {
	var by []string
	for _, tag := range append([]string{e.Tag}, e.Tags...) {
		if tag != "" {
			by = append(by, "tag "+words.Printable(tag))
		}
	}
	for _, stream := range append([]string{e.Stream}, e.Streams...) {
		if stream != "" {
			by = append(by, "stream "+words.Printable(stream))
		}
	}
	if e.StreamPrefix != "" {
		by = append(by, "stream prefix "+words.Printable(e.StreamPrefix))
	}
	if len(by) == 0 {
		return ""
	}
	return ", selected by " + strings.Join(by, " and ")
}

// NotCovered lists the copies that are outside the nodes' control and the fields that an erasure retains.
var NotCovered = []string{
	"backups that were not updated since, and copies that you made of backups and data directories",
	"archives in places that these nodes don't use, and clusters that were made of this log's backups",
	"events that were not selected, also in the same streams, and events that were appended later",
	"exports, receipts, and data that programs have read and stored",
	"disks of nodes that were lost or removed, and blocks that a disk or file system has remapped",
	"what stays in the log by design: position, time, stream, type, id, tags, the length of the data, and a salted digest that does not reveal them",
}

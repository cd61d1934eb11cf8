package work

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

// workFlags are the flags of commands that act as consumer group workers.
type workFlags struct {
	parallel int
	grace    time.Duration
	erased   bool
}

func (f *workFlags) register(cmd *cobra.Command) {
	cmd.Flags().IntVar(&f.parallel, "parallel", 1, "number of events to handle concurrently")
	cli.DurationVar(cmd.Flags(), &f.grace, "grace", 10*time.Second, "time allowed for in-flight events to finish after Ctrl-C or SIGTERM")
	cmd.Flags().BoolVar(&f.erased, "erased", false, "also handle events whose data was erased, instead of acknowledging them unhandled")
}

// exitTempFail is the exit code of a program that can't handle an event now (EX_TEMPFAIL of sysexits.h).
const exitTempFail = 75

func NewWork(a *cli.App) *cobra.Command {
	var f workFlags
	var again time.Duration
	cmd := &cobra.Command{
		Use:   "work GROUP -- PROGRAM [ARGUMENT…]",
		Short: "Run a program for each event of a consumer group",
		Long: `Process a consumer group's events, alongside any number of other workers. PROGRAM is started
once per event, with the event as JSON on stdin. Its exit code determines the outcome:

  0      The event is acknowledged.
  75     The event is redelivered after --again-in. This does not count as an attempt.
  other  The event is retried with backoff, and parked (dead-lettered) after the group's last
         attempt. The last line on stderr is recorded as the reason.

Events with the same key are handled sequentially. The program's environment contains
CAIRN_GROUP, CAIRN_KEY, CAIRN_ATTEMPT, CAIRN_POSITION, CAIRN_LOG_ID, CAIRN_EVENT_ID,
CAIRN_CORRELATION_ID and CAIRN_FENCE, a fencing token that increases with each delivery of the
event. The program does not inherit --node, --context or token flags. If it calls cairn, select
the cluster with 'cairn context use', or with CAIRN_NODE and CAIRN_TOKEN.

Delivery is at least once. After a crash the program may get the same event again, with
CAIRN_REDELIVERED set to "true": a side effect, such as charging a card, may already have
happened. A result written with 'cairn append --settles' is still appended only once. If the
result can never be appended, for example because it is too large or violates a schema, the
event is parked immediately.

After Ctrl-C or SIGTERM, the command exits when the running programs finish or --grace expires.
Events that have not been started are released immediately.`,
		Example: `  cairn group put mailer --type OrderPlaced
  cairn work mailer -- ./send.sh
  cairn work mailer --parallel 8 -- sh -c 'jq -r .data.mail | xargs notify'`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) < 2 || cmd.ArgsLenAtDash() != 1 {
				return cli.Usagef(cmd, "name a group, and after -- the program and its arguments")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			program, err := exec.LookPath(args[1])
			if err != nil {
				return cli.Usagef(cmd, "%v", err)
			}
			p := &programHandler{program: program, args: args[1:], again: again, stdout: a.Stdout, stderr: a.Stderr}
			return work(a, cmd, args[0], &f, p.handle)
		},
	}
	f.register(cmd)
	cli.DurationVar(cmd.Flags(), &again, "again-in", 10*time.Second, "redelivery delay after exit code 75")
	a.SchemaFlag(cmd)
	return cmd
}

// work runs a consumer group worker until the command is interrupted.
func work(a *cli.App, cmd *cobra.Command, group string, f *workFlags, handle func(context.Context, *client.Delivery) error) error {
	if f.parallel < 1 {
		return cli.Usagef(cmd, "--parallel must be 1 or more")
	}
	ctx := cmd.Context()
	c, cluster, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	fmt.Fprint(a.Stderr, cli.PausedNotice(&cluster))
	a.SlowShutdown.Store(true)
	o := client.WorkOptions{Parallel: f.parallel, Grace: cmp.Or(f.grace, -1), Erased: f.erased}
	o.Failed = func(d *client.Delivery, err error) {
		if err.Error() == "" { // an empty error means that the event was released unstarted during shutdown
			return
		}
		if d.Event.Erased && !f.erased {
			err = errors.New("its data was erased, so it is acknowledged without being handled; --erased changes that")
		}
		fmt.Fprintf(a.Stderr, "cairn: %s at position %d (%s), attempt %d: %s\n", words.Printable(d.Event.Type), d.Event.Position, words.Printable(d.Event.Stream), d.Attempt, words.OneLine(err.Error()))
	}
	warned := false
	o.Interrupted = func(err error) {
		if !warned {
			fmt.Fprintf(a.Stderr, "cairn: can't fetch events (%s); waiting for a node that responds\n", words.OneLine(cli.LastLine(err)))
		}
		warned = true
	}
	o.Reconnected = func() {
		fmt.Fprintln(a.Stderr, "cairn: reconnected")
		warned = false
	}
	err = c.Work(ctx, group, handle, o)
	if ctx.Err() != nil && err == context.Cause(ctx) { //nolint:errorlint // a wrapped cause means that the shutdown was incomplete
		return nil // Ctrl-C is the normal way to stop a worker
	}
	return explainGroup(group, err)
}

// programHandler runs a program for each event.
type programHandler struct {
	program        string
	args           []string // argv, starting with the program name
	again          time.Duration
	stdout, stderr io.Writer
}

func (p *programHandler) handle(ctx context.Context, d *client.Delivery) error {
	cmd := exec.CommandContext(ctx, p.program)
	cmd.Args = p.args
	cmd.Env = append(os.Environ(), "CAIRN_KEY="+d.Key, "CAIRN_ATTEMPT="+strconv.Itoa(d.Attempt), cli.EnvLog+"="+d.Log,
		cli.EnvGroup+"="+d.Group, cli.EnvPosition+"="+strconv.FormatUint(d.Event.Position, 10), cli.EnvFence+"="+strconv.FormatUint(d.Fence, 10),
		cli.EnvID+"="+d.Event.ID, cli.EnvCorrelation+"="+d.Event.CorrelationID, "CAIRN_REDELIVERED="+strconv.FormatBool(d.Redelivered))
	cmd.Stdin = bytes.NewReader(append(event.AppendJSON(nil, &d.Event), '\n'))
	stderr := &stderrTail{w: p.stderr}
	cmd.Stdout, cmd.Stderr = p.stdout, stderr
	setProcessGroup(cmd)
	cmd.WaitDelay = time.Second // a child of the program may keep its output pipes open
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.As(err, &exit) && exit.ExitCode() == exitTempFail:
		return client.RetryIn(p.again, cmp.Or(stderr.line(), "exit code 75"))
	case errors.As(err, &exit) && stderr.line() != "":
		return errors.New(stderr.line())
	}
	return err
}

// stderrTailSize is the minimum number of trailing bytes kept from a program's stderr.
const stderrTailSize = 4 << 10

// stderrTail forwards a program's stderr and keeps its last bytes.
type stderrTail struct {
	w   io.Writer
	end []byte
}

func (l *stderrTail) Write(b []byte) (int, error) {
	l.end = append(l.end, b...)
	if len(l.end) > 2*stderrTailSize {
		l.end = append(l.end[:0], l.end[len(l.end)-stderrTailSize:]...)
	}
	return l.w.Write(b)
}

// line returns the last line that is not empty.
func (l *stderrTail) line() string {
	text := strings.TrimSpace(strings.ToValidUTF8(string(l.end), "?"))
	return strings.TrimSpace(text[strings.LastIndexByte(text, '\n')+1:])
}

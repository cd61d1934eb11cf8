package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cluster/wire"
	"cairn/cmd/cairn/mirror"
	"cairn/cmd/cairn/words"
	eventlog "cairn/log"
	"cairn/snapshot/datadir"
)

const (
	ExitError    = 1
	ExitUsage    = 2
	ExitConflict = 3
)

// UsageError is an error in the command line.
type UsageError struct {
	path string // full command name, such as "cairn cluster status"
	msg  string
}

func (e *UsageError) Error() string { return fmt.Sprintf("%s; see '%s --help'", e.msg, e.path) }

// Usagef returns a UsageError that refers to the help of cmd.
func Usagef(cmd *cobra.Command, format string, args ...any) error {
	return &UsageError{path: cmd.CommandPath(), msg: fmt.Sprintf(format, args...)}
}

// unreachableError reports that no node responded.
type unreachableError struct {
	nodes     []string
	chosen    bool   // true if the user specified the nodes, false for the defaults
	context   string // name of the context that supplied the nodes, if any
	needsSudo bool   // as in Target
	err       error
}

func (e *unreachableError) Error() string {
	if errors.Is(e.err, context.Canceled) {
		return "interrupted"
	}
	var each interface{ Unwrap() []error } // holds one error per node
	if errors.As(e.err, &each) {
		if i := slices.IndexFunc(each.Unwrap(), client.IsUntrusted); i >= 0 {
			return each.Unwrap()[i].Error()
		}
	}
	if p, ok := errors.AsType[*client.Problem](e.err); ok && p.Code != "" { // a Cairn node responded, so the address is correct
		return fmt.Sprintf("node %s can't serve requests: %s", p.Node, ProblemDetail(p))
	}
	if e.context != "" {
		return fmt.Sprintf("no node of context %s responds at %s (%s); check the address, or choose another context ('cairn context list')", e.context, strings.Join(e.nodes, ", "), LastLine(e.err))
	}
	if e.chosen {
		return fmt.Sprintf("no node responds at %s (%s); check that it is running and that the address is right", strings.Join(e.nodes, ", "), LastLine(e.err))
	}
	if e.needsSudo {
		return "only root can read the address of this machine's node in " + ServiceSettings + "; use sudo, or name a node with --context, --node or CAIRN_NODE"
	}
	return "no node responds on 127.0.0.1, ports 7070, 7010, 7020, 7030; start a cluster with 'cairn dev', or name a node with --node or CAIRN_NODE"
}

func (e *unreachableError) Unwrap() error { return e.err }

// timeoutError reports that a command timed out.
type timeoutError struct {
	after  time.Duration
	outage string // result of outageOf after the command timed out
	err    error
}

// NoLeader explains that a node knows no leader. It does not suggest a recovery, because the other nodes may be serving
// on the far side of a partition.
const NoLeader = "the node knows no leader: more than half of the voters must run and be reachable from it; see 'cairn cluster status'"

// outageOf returns why the node that reported s cannot serve requests, or "" if s shows no cause.
func outageOf(s *client.Cluster) string {
	if s.Reason == "" && s.Leader == "" {
		return NoLeader
	}
	return s.Reason
}

func (e *timeoutError) Error() string {
	if e.outage != "" {
		return e.outage
	}
	return fmt.Sprintf("no response within %s; allow more time with --timeout, or see 'cairn cluster status'", e.after)
}

func (e *timeoutError) Unwrap() error { return e.err }

// PartialError reports that a long-running command failed after completing part of its work.
type PartialError struct {
	Done string // description of the completed work
	Err  error
	Next string // instructions for resuming
}

func (e *PartialError) Error() string {
	why := Explain(e.Err)
	if errors.Is(e.Err, context.Canceled) {
		why = "interrupted"
	} else if unknown, ok := errors.AsType[*client.UnknownError](e.Err); ok {
		why = "some of the following lines may have been appended, too: " + LastLine(unknown.Err)
	}
	return fmt.Sprintf("%s (%s); %s", e.Done, why, e.Next)
}

func (e *PartialError) Unwrap() error { return e.Err }

// ReportedError wraps an error that has already been printed and only determines the exit code.
type ReportedError struct{ Err error }

func (e *ReportedError) Error() string { return e.Err.Error() }
func (e *ReportedError) Unwrap() error { return e.Err }

// ExitCodeError is an explicit exit code, taken from a node or child process or from the verdict of a drill.
type ExitCodeError int

func (e ExitCodeError) Error() string { return fmt.Sprintf("the node exited with code %d", int(e)) }

// Report prints a one-line explanation of err and returns the exit code.
func Report(err error, stderr io.Writer) int {
	if err == nil {
		return 0
	}
	if !Is[*ReportedError](err) {
		message := Explain(err)
		if older, ok := errors.AsType[*olderNodeError](err); ok {
			message += "; " + older.hint
		}
		fmt.Fprintf(stderr, "cairn: %s\n", words.OneLine(message))
	}
	if node, ok := errors.AsType[ExitCodeError](err); ok {
		return int(node)
	}
	switch {
	case Is[*UsageError](err), Is[*NotCheckedError](err):
		return ExitUsage
	case client.IsConflict(err), client.IsLeaseLost(err), client.IsAlreadySettled(err):
		return ExitConflict
	}
	return ExitError
}

// Is reports whether err is, or wraps, an error of type E.
func Is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// Explain returns a human-readable message for err, with the next step if one is known.
func Explain(err error) string {
	var unknown *client.UnknownError
	var unavailable *client.UnavailableError
	timeout, timedOut := errors.AsType[*timeoutError](err)
	outage := ""
	if timedOut {
		outage = timeout.outage
	}
	p, hasProblem := errors.AsType[*client.Problem](err)
	if pending, ok := errors.AsType[*client.SchemaPendingError](err); ok {
		return fmt.Sprintf("schema %d of %s is registered; it takes effect when the projections that use the type are rebuilt. 'cairn schema list' shows whether they are",
			pending.Number, pending.Type)
	}
	if partial, ok := errors.AsType[*PartialError](err); ok {
		return partial.Error()
	}
	switch {
	case errors.As(err, &unknown):
		return explainUnknown(unknown, outage)
	case Is[*unreachableError](err), timedOut && !hasProblem:
		return err.Error()
	case errors.Is(err, context.Canceled):
		return "interrupted"
	case errors.As(err, &unavailable):
		return explainUnavailable(unavailable, outage)
	case hasProblem:
		return explainProblem(err, p)
	case errors.Is(err, datadir.ErrInUse) && os.Getenv("CAIRN_DATA") != "":
		return err.Error() + "; in a node's container, restart it with CAIRN_MAINTENANCE=true (docs/kubernetes.md#maintenance-mode)"
	case errors.Is(err, eventlog.ErrFormat):
		return err.Error() + "; use that version"
	case errors.Is(err, syscall.ENOSPC) && !Is[*mirror.LastingError](err): // for example, stdout is redirected to a full disk
		return err.Error() + "; free some space, and start again"
	}
	return err.Error()
}

func explainUnknown(e *client.UnknownError, outage string) string {
	why := LastLine(e.Err)
	var p *client.Problem
	switch {
	case errors.Is(e.Err, context.Canceled):
		why = "interrupted"
	case outage != "":
		why = outage
	case errors.Is(e.Err, context.DeadlineExceeded):
		why = "no response in time"
	case errors.As(e.Err, &p) && p.Code != "":
		why = ProblemDetail(p)
	}
	next := "repeat it with the same ids: events that exist are not appended again"
	if len(e.IDs) == 1 {
		next = fmt.Sprintf("repeat it with --id %s: it is not appended twice", e.IDs[0])
	}
	return fmt.Sprintf("it is unknown whether this was written (%s); %s", why, next)
}

// explainUnavailable returns the node's reason. The cause of an outage, if known, replaces only a generic reason.
func explainUnavailable(e *client.UnavailableError, outage string) string {
	if p, ok := errors.AsType[*client.Problem](e.Err); ok && p.Code != "" {
		switch p.Code {
		case client.CodeNoLeader:
			if p.Detail == "" || strings.HasPrefix(p.Detail, wire.ErrNoLeader.Error()) {
				return "nothing was written: " + cmp.Or(outage, NoLeader)
			}
			return "nothing was written: " + p.Detail
		case client.CodeOverloaded:
			return "nothing was written: " + ProblemDetail(p) + "; try again later"
		case client.CodeRateLimited:
			return "nothing was written: " + p.Detail
		case client.CodeDiskFull:
			return explainProblem(p, p)
		}
		return fmt.Sprintf("node %s can't serve this request: %s; %s", p.Node, ProblemDetail(p), cmp.Or(outage, "see 'cairn cluster status'"))
	}
	return fmt.Sprintf("no node could serve this request (%s); see 'cairn cluster status'", LastLine(e.Err))
}

func explainProblem(err error, p *client.Problem) string {
	// Keep the context that callers wrapped around the problem, such as a line number.
	prefix := strings.TrimSuffix(err.Error(), p.Error())
	message := ProblemDetail(p)
	if p.Status == http.StatusUnauthorized {
		message += "; pass your token with --token-file, CAIRN_TOKEN or a context ('cairn context add'), or sign in with 'cairn login'"
	}
	switch p.Code {
	case client.CodeForbidden:
		if right, of, named := strings.Cut(p.Right, " "); named {
			message += fmt.Sprintf("; create a token with this permission using 'cairn token create' with --%s '%s'", right, of)
		} else if right == "backup" || right == "admin" {
			message += fmt.Sprintf("; create a token with this permission using 'cairn token create' with --%s", right)
		}
	case client.CodeConditionFailed:
		message = "conflict: " + message + "; reread the stream before you retry"
	case client.CodeIDReused:
		message = "conflict: " + message + "; choose another id for a new event"
	case client.CodeGuardFailed:
		message = fmt.Sprintf("rejected by projection %s for %s: %s (not true: %s)", p.Projection, p.Key, p.Message, p.Guard)
	case client.CodeDiskFull:
		message = "disk full: " + message
	case client.CodeLogChanged:
		if p.CommonPosition > 0 {
			message += fmt.Sprintf("; continue with --after %d if you can undo everything after that position, or", p.CommonPosition)
		} else {
			message += ";"
		}
		message += " start again with --from-start"
	case "":
		message = fmt.Sprintf("%s responded with status %d: %s; it may not be a Cairn node", p.Node, p.Status, message)
	}
	return prefix + message
}

func ProblemDetail(p *client.Problem) string { return cmp.Or(p.Detail, p.Error()) }

// LastLine returns the last line of an error, which describes the final attempt.
func LastLine(err error) string {
	if err == nil {
		return ""
	}
	if unavailable, ok := errors.AsType[*client.UnavailableError](err); ok {
		err = unavailable.Err
	}
	lines := strings.Split(strings.TrimSpace(err.Error()), "\n")
	return lines[len(lines)-1]
}

// NotCheckedError reports that a check could not run. It implies nothing about the integrity of the data.
type NotCheckedError struct{ Err error }

func (e *NotCheckedError) Error() string { return e.Err.Error() }
func (e *NotCheckedError) Unwrap() error { return e.Err }

// IsForbidden reports whether err means that the token lacks a permission.
func IsForbidden(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && p.Code == client.CodeForbidden
}

// ExplainStream explains an error of reading a stream.
func ExplainStream(err error) error {
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == client.CodeNotFound {
		return fmt.Errorf("%s; 'cairn streams' lists the streams", ProblemDetail(p))
	}
	return err
}

// ExplainProjection adds advice to the error for a projection that is missing or still being built.
func ExplainProjection(name string, err error) error {
	var p *client.Problem
	if client.IsNotFound(err) {
		return fmt.Errorf("there is no projection %q; 'cairn projection list' lists them", name)
	}
	if client.IsBuilding(err) && errors.As(err, &p) {
		return fmt.Errorf("projection %q is being built, %.0f %% done; see 'cairn projection status %s'", name, 100*p.Progress, name)
	}
	return err
}

package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cairn/client"
	"cairn/event"
	"cairn/internal/day"
)

// LocalTime is this machine's time zone. Tests override it.
var LocalTime = time.Local

// ParseTime parses a flag's date or time with day.Parse. If the result depends on the local time zone, it prints the
// resolved time to stderr.
func ParseTime(cmd *cobra.Command, flag, text string, edge day.Edge) (time.Time, error) {
	at, isDate, isLocal, err := day.Parse(text, edge, LocalTime)
	if err != nil {
		return at, Usagef(cmd, "--%s: %v", flag, err)
	}
	if isLocal {
		means := "in local time"
		if isDate {
			means = fmt.Sprintf("the %s of the day %s", edge, means)
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "cairn: --%s %s is %s, %s\n", flag, text, at.In(LocalTime).Format(time.RFC3339), means)
	}
	return at, nil
}

// ParseAsOfTime is like ParseTime, but returns an inclusive upper bound. For a date, that is one nanosecond before
// midnight.
func ParseAsOfTime(cmd *cobra.Command, flag, text string, edge day.Edge) (time.Time, error) {
	at, err := ParseTime(cmd, flag, text, edge)
	if _, dateErr := time.Parse(time.DateOnly, text); dateErr == nil {
		at = at.Add(-1)
	}
	return at, err
}

// FutureTime is a future time given by a flag, either as a delay or as an absolute time.
type FutureTime struct {
	In time.Duration // delay from now; if zero, At applies
	At time.Time     // absolute time; zero if the flag is empty or gives a delay
}

// Time returns the absolute time. It adds a delay to the cluster's clock, because the local clock may be wrong.
func (l FutureTime) Time(ctx context.Context, c *client.Client) (time.Time, error) {
	if l.In == 0 {
		return l.At, nil
	}
	s, err := c.Cluster(ctx)
	if err == nil && s.Time.IsZero() { // older nodes do not report their time
		s.Time = time.Now()
	}
	return s.Time.Add(l.In), err
}

// ParseFutureTime reads a duration, or a time as ParseTime does.
func ParseFutureTime(cmd *cobra.Command, flag, text string, edge day.Edge) (l FutureTime, err error) {
	if text == "" {
		return l, nil
	}
	if d, err := event.ParseDuration(text); err == nil && d > 0 {
		return FutureTime{In: d}, nil
	}
	if l.At, err = ParseTime(cmd, flag, text, edge); err != nil {
		err = Usagef(cmd, "--%s: %q is neither a duration such as 12h or 90d, a date such as 2026-01-31, nor a time such as 2026-01-31T09:30:00Z", flag, text)
	}
	return l, err
}

// durationFlag is a duration flag that also accepts days, such as 2d.
type durationFlag time.Duration

// DurationVar registers a duration flag that also accepts days.
func DurationVar(flags *pflag.FlagSet, to *time.Duration, name string, otherwise time.Duration, usage string) {
	*to = otherwise
	flags.Var((*durationFlag)(to), name, usage)
}

func (f *durationFlag) Set(text string) error {
	d, err := event.ParseDuration(text)
	*f = durationFlag(d)
	return err
}

func (f *durationFlag) String() string { return time.Duration(*f).String() }

func (*durationFlag) Type() string { return "duration" }

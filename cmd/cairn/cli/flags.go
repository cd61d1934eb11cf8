package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cairn/event"
)

// mustHaveValue is the annotation that RequireValues sets.
const mustHaveValue = "place"

// RequireValues marks flags that select what a command operates on. They must not be empty, because an empty value is
// probably an unset shell variable, and the default could select the wrong target.
func RequireValues(flags *pflag.FlagSet, names ...string) { annotate(flags, mustHaveValue, names) }

// repeatable is the help suffix that marks a flag as accepting multiple values.
const repeatable = "; repeatable"

// SettingAnnotation is the annotation that MarkSettings sets.
const SettingAnnotation = "setting"

// MarkSettings marks string flags that control how a command runs, rather than what it operates on. If such a flag is
// repeated, the last value wins, so a script can override a shell alias.
func MarkSettings(flags *pflag.FlagSet, names ...string) { annotate(flags, SettingAnnotation, names) }

func annotate(flags *pflag.FlagSet, key string, names []string) {
	for _, name := range names {
		if err := flags.SetAnnotation(name, key, nil); err != nil {
			panic(err) // there is no such flag
		}
	}
}

// RejectRepeatedFlags makes the flags of cmd and its subcommands reject a second value, which would silently replace the
// first. Repeatable flags, settings and the types in amounts are exempt.
func RejectRepeatedFlags(cmd *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{cmd.PersistentFlags(), cmd.Flags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			_, setting := f.Annotations[SettingAnnotation]
			_, isWrapped := f.Value.(*single)
			isExempt := setting || strings.HasSuffix(f.Usage, repeatable) || slices.Contains(amounts, f.Value.Type())
			if !isWrapped && !isExempt {
				f.Value = &single{Value: f.Value}
			}
		})
	}
	for _, sub := range cmd.Commands() {
		RejectRepeatedFlags(sub)
	}
}

// amounts lists the flag types for which the last value wins. It omits uint64, which is used for positions and
// versions.
var amounts = []string{"bool", "int", "uint32", "float64", "duration"}

// single wraps a flag value and rejects a second, different value.
type single struct {
	pflag.Value
	text  string
	given bool
}

func (s *single) Set(text string) error {
	if s.given && text != s.text {
		return fmt.Errorf("it takes one value, and has %q already", s.text)
	}
	s.text = text
	s.given = true
	return s.Value.Set(text)
}

// isEmpty reports whether a flag is empty or, if it is a list, has an empty element.
func isEmpty(f *pflag.Flag) bool {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		values := list.GetSlice()
		return len(values) == 0 || slices.Contains(values, "")
	}
	return f.Value.String() == ""
}

// OfflineDataFlag registers --data, which makes a command read a stopped node's data directory instead of a running
// cluster.
func OfflineDataFlag(cmd *cobra.Command, dir *string) {
	cmd.Flags().StringVar(dir, "data", "", "read a stopped node's data directory instead of a running cluster")
	RequireValues(cmd.Flags(), "data")
}

// ExactArgs requires n arguments that are not empty.
func ExactArgs(n int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n || slices.Contains(args, "") {
			return Usagef(cmd, "%s takes %s", cmd.Name(), what)
		}
		return nil
	}
}

// RangeArgs requires between least and most non-empty arguments. Its error includes the actual count.
func RangeArgs(least, most int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most || slices.Contains(args, "") {
			return Usagef(cmd, "%s takes %s, not %d", cmd.Name(), what, len(args))
		}
		return nil
	}
}

// CountChanged returns how many of the named flags were given.
func CountChanged(cmd *cobra.Command, names ...string) (n int) {
	for _, name := range names {
		if cmd.Flags().Changed(name) {
			n++
		}
	}
	return n
}

// NoArgs rejects all arguments.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return Usagef(cmd, "%s takes no arguments, not %q", cmd.Name(), args[0])
	}
	return nil
}

// AttributeFlags returns the flag names for event.Attributes.
func AttributeFlags() (names []string) {
	for _, a := range event.Attributes {
		names = append(names, strings.ReplaceAll(a.Name, "_", "-"))
	}
	return names
}

// FullFlag registers --full, which stops tables from truncating long lines.
func (a *App) FullFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&a.Full, "full", false, "do not truncate long lines")
}

// LimitFlag registers --limit, the maximum number of results, and rejects a negative value before cmd runs.
func LimitFlag(cmd *cobra.Command, limit *int) {
	cmd.Flags().IntVarP(limit, "limit", "n", 0, "maximum number of results; 0 means no limit")
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if *limit < 0 {
			return Usagef(cmd, "--limit must be 0 or more")
		}
		return nil
	}
}

package event

import (
	"fmt"
	"slices"
	"strings"
)

// Names holds the category, stream, tag and type names by which a read or a definition selects events. An event must
// match every field that is set.
//
// A name that no event could ever match is rejected wherever it is used. Otherwise a read would silently return
// nothing, and a guard would silently enforce nothing. The check does not consult the log, so names that are merely
// unused are valid.
type Names struct {
	Category     string
	StreamPrefix string
	Streams      []string // the event must be in one of these streams
	Tags         []string // the event must have all of these tags
	Types        []string // the event must have one of these types
}

// Check returns the first error from Faults, or nil.
func (n Names) Check() error {
	faults := n.Faults()
	if len(faults) > 0 {
		return faults[0]
	}
	return nil
}

// Faults returns an *InvalidError or a *TooLargeError for each name that can never match, alone or in combination with
// the others. The errors use the field names category, stream_prefix, streams[i], types[i] and tags[i].
func (n Names) Faults() (faults []error) {
	add := func(err error) {
		if err != nil {
			faults = append(faults, err)
		}
	}
	if n.Category != "" {
		err := CheckCategory(n.Category)
		if invalid, ok := err.(*InvalidError); ok && checkText("", n.Category, MaxStream) == nil {
			prefix := dashed(n.Category)
			invalid.Reason += fmt.Sprintf(". For streams such as %q, use the stream prefix %q instead", prefix+"7", prefix)
		}
		add(err)
	}
	if n.StreamPrefix != "" {
		add(checkText("stream_prefix", n.StreamPrefix, MaxStream))
	}
	if len(faults) > 0 {
		n.Category, n.StreamPrefix = "", "" // avoid follow-on errors for the other names
	}

	add(n.checkPrefix())
	for i, name := range n.Streams {
		add(n.checkStream(fmt.Sprintf("streams[%d]", i), name))
	}
	for i, typ := range n.Types {
		add(checkText(fmt.Sprintf("types[%d]", i), typ, MaxType))
	}

	for i, tag := range n.Tags {
		add(checkText(fmt.Sprintf("tags[%d]", i), tag, MaxTag))
	}
	add(checkAllTags("tags", n.Tags))
	return faults
}

// dashed converts name to a stream prefix by removing a trailing '*' and ensuring a trailing '-'.
func dashed(name string) string { return strings.TrimSuffix(strings.TrimSuffix(name, "*"), "-") + "-" }

// checkPrefix returns an error if no stream in n.Category can start with n.StreamPrefix.
func (n Names) checkPrefix() error {
	categoryPrefix := n.Category + "-"
	if n.Category == "" || strings.HasPrefix(categoryPrefix, n.StreamPrefix) || strings.HasPrefix(n.StreamPrefix, categoryPrefix) {
		return nil
	}
	return never("stream_prefix", n.StreamPrefix, "no stream of the category %q begins with it", n.Category)
}

// checkStream returns an error if name is not a valid stream name, or if n.Category or n.StreamPrefix excludes it.
func (n Names) checkStream(field, name string) error {
	if err := checkStreamName(field, name); err != nil {
		return err
	}
	switch {
	case n.Category != "" && n.Category != Category(name):
		return never(field, name, "it is not of the category %q", n.Category)
	case !strings.HasPrefix(name, n.StreamPrefix):
		return never(field, name, "it does not begin with the stream prefix %q", n.StreamPrefix)
	}
	return nil
}

// checkAllTags returns an error if there are more distinct tags than one event can have.
func checkAllTags(field string, tags []string) error {
	if len(tags) <= MaxTags {
		return nil
	}
	sorted := slices.Sorted(slices.Values(tags))
	distinct := len(slices.Compact(sorted))
	if distinct > MaxTags {
		return &InvalidError{field, fmt.Sprintf("can never match: an event must have all %d tags, and has at most %d", distinct, MaxTags)}
	}
	return nil
}

// CheckCategory returns an *InvalidError or a *TooLargeError if name is not a valid category.
func CheckCategory(name string) error { return checkCategory("category", name) }

func checkCategory(field, name string) error {
	if err := checkText(field, name, MaxStream); err != nil {
		return err
	}
	if Category(name) != name {
		return never(field, name, "a category is the part before the first '-' of the streams' names, such as %s", Category(name))
	}
	return nil
}

// CheckType returns an *InvalidError or a *TooLargeError if name is not a valid event type.
func CheckType(name string) error { return checkText("type", name, MaxType) }

// CheckTag returns an *InvalidError or a *TooLargeError if name is not a valid tag.
func CheckTag(name string) error { return checkText("tag", name, MaxTag) }

// CheckName returns an *InvalidError if name is not valid for a projection or consumer group. Such names must be safe
// to use in URL paths, file names and flags.
func CheckName(name string) error {
	valid := name != "" && len(name) <= maxName
	for i, c := range []byte(name) {
		isAlphanumeric := 'a' <= c && c <= 'z' || '0' <= c && c <= '9'
		isInnerPunctuation := i > 0 && (c == '_' || c == '-' || c == '.')
		if !isAlphanumeric && !isInnerPunctuation {
			valid = false
		}
	}
	if !valid {
		return &InvalidError{"name", fmt.Sprintf("%q must begin with a letter or digit, followed by up to %d of a-z, 0-9, '_', '-' and '.'", name, maxName-1)}
	}
	return nil
}

// maxName is the longest name of a projection or group, in bytes.
const maxName = 64

// CheckNames returns an *InvalidError or a *TooLargeError for the first name of a filter that can never match. See Names.
func (f *Filter) CheckNames() error {
	n := Names{Category: f.Category, StreamPrefix: f.StreamPrefix}
	if err := n.Check(); err != nil {
		return err
	}
	if f.Stream != "" {
		if err := n.checkStream("stream", f.Stream); err != nil {
			return err
		}
	}
	return f.Query.Check()
}

// never returns the error for a name that can never match. why is a format for args.
func never(field, name, why string, args ...any) error {
	return &InvalidError{field, fmt.Sprintf("%q can never match: ", name) + fmt.Sprintf(why, args...)}
}

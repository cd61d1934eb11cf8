package dcb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cairn/client"
	"cairn/event"
)

// ErrNameTaken indicates that a name is in use or reserved.
var ErrNameTaken = errors.New("the name is taken")

// Retention is how long a released name stays reserved, to prevent impersonation of its previous owner.
const Retention = 3 * 24 * time.Hour

// holding is the state of a name: its user, or until when it is reserved.
type holding struct {
	user  string
	until time.Time
}

// ClaimName gives a name to a user, unless another user has it or had it within Retention before now.
// The decision depends on the name: the query finds its events in the streams of all users, and the
// append is refused if there is a new one. Claims of other names don't interfere.
//
// A user has one name, so the same append releases the old one. The caller's clock decides when
// Retention ends, which is accurate enough for days. price.go shows how to use the log's time.
func ClaimName(ctx context.Context, c *client.Client, user, name string, now time.Time) error {
	nameTag, userTag := "username:"+name, "user:"+user
	type state struct {
		name    holding
		current string // the user's present name
	}
	_, err := client.Decide(ctx, c, client.Decider[state]{
		Query: event.Query{Items: []event.QueryItem{{Tags: []string{nameTag}}, {Tags: []string{userTag}}}},
		Fold: func(s *state, e *event.Event) error {
			if has(e, nameTag) {
				s.name.add(e)
			}
			if has(e, userTag) {
				s.current = ""
				if e.Type == "UsernameClaimed" {
					s.current = nameOf(e)
				}
			}
			return nil
		},
		Decide: func(s *state) ([]event.Event, error) {
			switch {
			case s.current == name:
				return nil, nil // the user has this name already
			case s.name.user != "":
				return nil, ErrNameTaken
			case now.Before(s.name.until):
				return nil, fmt.Errorf("%w until %s", ErrNameTaken, s.name.until.UTC().Format(time.RFC3339))
			}
			var events []event.Event
			if s.current != "" {
				events = append(events, naming("UsernameReleased", user, s.current))
			}
			return append(events, naming("UsernameClaimed", user, name)), nil
		},
	})
	return err
}

// ReleaseName releases the name of a user. Without a name, it changes nothing.
func ReleaseName(ctx context.Context, c *client.Client, user string) error {
	_, err := client.Decide(ctx, c, client.Decider[string]{
		Streams: []string{"user-" + user},
		Fold: func(current *string, e *event.Event) error {
			*current = ""
			if e.Type == "UsernameClaimed" {
				*current = nameOf(e)
			}
			return nil
		},
		Decide: func(current *string) ([]event.Event, error) {
			if *current == "" {
				return nil, nil
			}
			return []event.Event{naming("UsernameReleased", user, *current)}, nil
		},
	})
	return err
}

func naming(typ, user, name string) event.Event {
	return event.Event{Stream: "user-" + user, Type: typ, Tags: []string{"user:" + user, "username:" + name}}
}

func (h *holding) add(e *event.Event) {
	switch e.Type {
	case "UsernameClaimed":
		*h = holding{user: e.Stream}
	case "UsernameReleased":
		// The log's time is the same for all readers.
		*h = holding{until: time.Unix(0, e.Time).Add(Retention)}
	}
}

func nameOf(e *event.Event) string { return tagValue(e, "username:") }

// tagValue returns the rest of the first tag with a prefix.
func tagValue(e *event.Event, prefix string) string {
	for _, tag := range e.Tags {
		if len(tag) >= len(prefix) && tag[:len(prefix)] == prefix {
			return tag[len(prefix):]
		}
	}
	return ""
}

func has(e *event.Event, tag string) bool { return slices.Contains(e.Tags, tag) }

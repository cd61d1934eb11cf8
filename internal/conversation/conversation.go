// Package conversation reads the messages of agents and users from an event's meta.said field. docs/agents.md describes
// the format, which is the same for all agent frameworks.
package conversation

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"cairn/event"
)

// utterance is one message, tool call or tool result.
type utterance struct {
	Who, Text, Tool, Model, Duration string
}

func (s *utterance) String() string {
	text := strings.Join(strings.Fields(s.Text), " ")
	var line string
	switch {
	case s.Tool == "":
		line = s.Who + ": " + text
	case s.Who == "tool":
		line = s.Tool + " returns " + text
	default:
		line = s.Who + " calls " + s.Tool + " " + text
	}
	how := strings.Trim(s.Model+", "+s.Duration, ", ")
	if how != "" {
		line += " (" + how + ")"
	}
	return line
}

// said returns the messages in e's meta.said field. ok is false if e is not a conversation event.
func said(e *event.Event) (all []utterance, ok bool) {
	var meta struct{ Said *[]utterance }
	if !bytes.Contains(e.Meta, []byte(`"said"`)) || json.Unmarshal(e.Meta, &meta) != nil || meta.Said == nil {
		return nil, false
	}
	if slices.ContainsFunc(*meta.Said, func(u utterance) bool { return u.Who == "" }) {
		return nil, false // another application uses the field name "said" for something else
	}
	return *meta.Said, true
}

// Text formats e's messages as one line. ok is false if e is not a conversation event.
func Text(e *event.Event) (text string, ok bool) {
	all, ok := said(e)
	lines := make([]string, len(all))
	for i := range all {
		lines[i] = all[i].String()
	}
	return strings.Join(lines, " · "), ok
}

// Mentions reports whether e's messages contain text, ignoring case. text must be lower-case. Speaker, tool and model
// names are not searched.
func Mentions(e *event.Event, text string) bool {
	all, _ := said(e)
	return slices.ContainsFunc(all, func(u utterance) bool { return strings.Contains(strings.ToLower(u.Text), text) })
}

// IsCheckpoint reports whether e is a LangGraph checkpoint. Its data repeats all earlier messages in a format that only
// LangGraph reads.
func IsCheckpoint(e *event.Event) bool {
	if e.Type != "CheckpointSaved" && e.Type != "WritesSaved" {
		return false
	}
	_, ok := said(e)
	return ok
}

// IsSilent reports whether e is a checkpoint without new messages.
func IsSilent(e *event.Event) bool {
	all, _ := said(e)
	return len(all) == 0 && IsCheckpoint(e)
}

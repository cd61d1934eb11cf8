// Package conversation reads what agents and people have said, as events have it in meta.said. docs/agents.md describes the form,
// which is the same for all frameworks of agents.
package conversation

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"cairn/event"
)

// utterance is one thing that was said.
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

// said returns what was said in an event. ok is false if the event is not of a conversation.
func said(e *event.Event) (all []utterance, ok bool) {
	var meta struct{ Said *[]utterance }
	if !bytes.Contains(e.Meta, []byte(`"said"`)) || json.Unmarshal(e.Meta, &meta) != nil || meta.Said == nil {
		return nil, false
	}
	if slices.ContainsFunc(*meta.Said, func(u utterance) bool { return u.Who == "" }) {
		return nil, false // it is some other program's member
	}
	return *meta.Said, true
}

// Text returns what was said in an event, on one line. ok is false if the event is not of a conversation.
func Text(e *event.Event) (text string, ok bool) {
	all, ok := said(e)
	lines := make([]string, len(all))
	for i := range all {
		lines[i] = all[i].String()
	}
	return strings.Join(lines, " · "), ok
}

// Mentions reports whether a text in small letters is in what was said in an event. Names of speakers, tools and models don't count.
func Mentions(e *event.Event, text string) bool {
	all, _ := said(e)
	return slices.ContainsFunc(all, func(u utterance) bool { return strings.Contains(strings.ToLower(u.Text), text) })
}

// IsCheckpoint reports whether the data of an event are LangGraph's state of a conversation. They repeat all earlier messages, in a
// form that only LangGraph reads.
func IsCheckpoint(e *event.Event) bool {
	if e.Type != "CheckpointSaved" && e.Type != "WritesSaved" {
		return false
	}
	_, ok := said(e)
	return ok
}

// IsSilent reports whether an event is a checkpoint in which nothing was said.
func IsSilent(e *event.Event) bool {
	all, _ := said(e)
	return len(all) == 0 && IsCheckpoint(e)
}

package main

import (
	"cairn/event"
	"cairn/internal/conversation"
)

// conversationText returns the message text of an AI agent conversation event, or the data and tags of any other event.
func conversationText(e *event.Event) string {
	if text, ok := conversation.Text(e); ok {
		return text
	}
	return content(e)
}

// writeConversation is like write, but shows AI agent conversation events in tables as their message text.
func (w *eventWriter) writeConversation(e event.Event) {
	if w.json {
		w.write(e)
	} else {
		w.eventRow(&e, conversationText(&e))
	}
}

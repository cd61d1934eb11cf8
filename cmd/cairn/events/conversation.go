package events

import (
	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/internal/conversation"
)

// conversationText returns the message text of an AI agent conversation event, or the data and tags of any other event.
func conversationText(e *event.Event) string {
	if text, ok := conversation.Text(e); ok {
		return text
	}
	return cli.EventContent(e)
}

// writeConversation is like write, but shows AI agent conversation events in tables as their message text.
func writeConversation(w *cli.EventWriter, e event.Event) {
	if w.JSON {
		w.Write(e)
	} else {
		w.EventRow(&e, conversationText(&e))
	}
}

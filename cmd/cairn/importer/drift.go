package importer

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/internal/jsonparts"
)

// sourceTime returns the time that an import has recorded in the metadata, or "". See addMeta for the underscores.
func sourceTime(e *event.Event) string {
	all, _ := jsonparts.Of(e.Meta) // the metadata are empty or a valid object
	for _, f := range slices.Backward(all) {
		if strings.TrimLeft(f.Name, "_") == originalTime {
			return strings.Trim(string(f.Value), `"`)
		}
	}
	return ""
}

// noteChange reports how a record differs from the event that an earlier import made of it.
func (u *catchUp) noteChange(p *parsed, stored *event.Event) {
	imported := *stored
	incoming := p.event
	// Give both copies all of the store's flags, and then the same tags, to find out which part differs.
	for _, name := range u.flags.store().flags {
		addMeta(&imported, name, "true")
		addMeta(&incoming, name, "true")
	}
	onlyFlags := event.SameContent(&imported, &incoming)
	incoming.Tags = imported.Tags
	switch {
	case incoming.Erased || !event.SameContent(&imported, &incoming):
		p.note("warning: %s changed or redacted since the import: %s")
		u.erasures = append(u.erasures, eraseCommand(stored))
	case onlyFlags:
		p.note("warning: %s archived or marked as skipped since the import: %s. The log has these events without the mark")
	default:
		p.note("warning: %s with other tags than in the log: %s. Tags are immutable, so import into a new log if queries need them")
	}
}

func eraseCommand(e *event.Event) string {
	return fmt.Sprintf("cairn erase %d --reason migration", e.Position)
}

// removals returns the commands that remove the imported events that the input no longer has.
func (u *catchUp) removals() (commands []string, err error) {
	if !u.byStream {
		u.streams = []string{""}
	}
	deleteThrough := make(map[string]uint64) // the last version to delete in each stream
	for _, stream := range u.streams {
		for e, err := range u.events(stream) {
			if err != nil {
				return nil, err
			}
			id, _, _ := strings.Cut(e.ID, "~") // see nextID
			isMatched := u.index.get(keyOf("matched", e.Stream, e.ID))+u.index.get(keyOf("matched", e.Stream, id)) > 0
			isNew := u.index.get(keyOf("event", e.Stream, e.ID)) <= stateMissing
			switch {
			case e.Erased && !isMatched, u.index.get(keyOf("kept", e.Stream)) > 0:
			case isMatched || isNew || sourceTime(&e) == "":
				u.index.set(keyOf("begun", e.Stream), 1)
			case u.index.get(keyOf("begun", e.Stream)) > 0: // a deletion removes only the oldest events
				commands = append(commands, eraseCommand(&e))
			default:
				deleteThrough[e.Stream] = e.Version
			}
		}
	}

	for _, stream := range slices.Sorted(maps.Keys(deleteThrough)) {
		beforeFlag := ""
		if u.index.get(keyOf("begun", stream))+u.index.get(keyOf("sent", stream)) > 0 {
			beforeFlag = fmt.Sprintf("--before %d ", deleteThrough[stream]+1)
		}
		escaped := strings.ReplaceAll(stream, "'", `'\''`)
		commands = append(commands, fmt.Sprintf("cairn delete %s-- '%s'", beforeFlag, escaped))
	}
	return commands, u.index.err
}

// report prints the commands that apply the source's removals to the log. The import does not run them, because they
// are irreversible, and it cannot tell a removed record from one that the user's query omits.
func (u *catchUp) report(isWhole bool) error {
	u.suggest("the log keeps the earlier content of the changed events. If it is personal data, erase it", u.erasures)
	if !isWhole || u.unmatched == 0 {
		return nil
	}
	commands, err := u.removals()
	u.suggest("warning: the log has imported events that this input lacks or marks as removed. Only if the input is a complete dump of the log's only source, remove them", commands)
	return err
}

func (u *catchUp) suggest(why string, commands []string) {
	if more := len(commands) - maxNamed; more > 0 && !u.flags.DryRun {
		commands = append(commands[:maxNamed], fmt.Sprintf("# and %s more, which --dry-run lists for a file", words.Thousands(more)))
	}
	if len(commands) > 0 { // stream names contain no control characters
		u.flags.printf("%s:\n  %s", why, strings.Join(commands, "\n  "))
	}
}

package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cairn/feature/offline"
	eventlog "cairn/log"
)

func (a *app) newDump() *cobra.Command {
	var from uint64
	cmd := &cobra.Command{
		Use:   "dump FILE",
		Short: "Show the contents of a segment file",
		Long: `Show the parts of a log segment in order: the header, the frames (each from one Raft log
entry), their records and the footer. The file may be corrupt, and the node may be running.
Unreadable parts are reported, and the output resumes at the next intact frame. An event's
token is shown as #17 if it was defined at position 17, in an earlier segment. Erased data
is shown until the node has overwritten it.

The exit code is 1 if any part is corrupt.`,
		Example: `  cairn dump data/logs/main/gen-000001/log/00000000000000000001.seg
  cairn dump 00000000000000048213.seg --from 50000 | head
  cairn dump 00000000000000048213.seg -o json | jq 'select(.part=="frame")'`,
		Args: rangeArgs(1, 1, "one segment file"),
		RunE: func(_ *cobra.Command, args []string) error { return a.dump(args[0], from) },
	}
	cmd.Flags().Uint64Var(&from, "from", 0, "start at this position")
	return cmd
}

func (a *app) dump(path string, from uint64) error {
	w := bufio.NewWriterSize(a.stdout, 64<<10)
	show := a.dumpJSON(w)
	if a.text() {
		show = a.dumpText(w)
	}
	damaged, err := offline.Dump(eventlog.Disk, path, from, show)
	if ferr := w.Flush(); err == nil {
		err = ferr
	}
	if err == nil && damaged {
		err = errors.New("the file is corrupt; 'cairn check' suggests a remedy")
	}
	return err
}

func (a *app) dumpJSON(w *bufio.Writer) func(*offline.Part) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return func(p *offline.Part) error { return e.Encode(p) }
}

func (a *app) dumpText(w *bufio.Writer) func(*offline.Part) error {
	colour := newTable(a.stdout).colour
	paint := func(look, s string) string {
		if !colour {
			return s
		}
		return look + s + reset
	}
	return func(p *offline.Part) error {
		var s string
		switch p.Kind {
		case offline.PartSegment:
			s = paint(bold, "segment") + fmt.Sprintf(" of log %s, from position %d, segment size %d", p.LogID, p.Base, p.SegmentSize)
		case offline.PartFrame:
			s = paint(bold, "frame") + fmt.Sprintf(" entry %d of term %d, positions %d to %d, %s, %s", p.Index, p.Term, p.First, p.Last, p.Time, counted(p.Size, "byte"))
		case offline.PartRecord:
			s = "  " + dumpRecord(p, paint)
		case offline.PartFooter:
			s = paint(bold, "footer") + fmt.Sprintf(" positions %d to %d, %s to %s, hash %s", p.First, p.Last, p.Time, p.LastTime, p.Hash)
		}
		if p.Damage != "" {
			s = strings.TrimSpace(s + " " + paint(red, "DAMAGED: "+printable(p.Damage)))
			if p.Kind == offline.PartDamage && p.Size > 0 {
				s += fmt.Sprintf("; %s skipped", counted(p.Size, "byte"))
			}
		}
		_, err := fmt.Fprintf(w, "%s %s\n", paint(dim, fmt.Sprintf("%10d", p.Offset)), s)
		return err
	}
}

// dumpRecord formats a record as one line: the event's identifying fields, its optional fields, then its data.
func dumpRecord(p *offline.Part, paint func(look, s string) string) string {
	e := p.Event
	s := fmt.Sprintf("%d %s version %d %s id %s", e.Position, paint(cyan, printable(e.Stream)), e.Version, paint(bold, printable(e.Type)), printable(e.ID))
	if e.IDChosen {
		s += " (chosen)"
	}
	s += fmt.Sprintf(" %d/%d", e.AppendPlace+1, e.AppendSize)
	names := append(attributeFlags(), "content-type", "by")
	for i, text := range append(e.Attributes(), &e.ContentType, &e.By) {
		if *text != "" {
			s += fmt.Sprintf(" %s=%s", names[i], printable(*text))
		}
	}
	if e.Schema > 0 {
		s += fmt.Sprintf(" schema=%d", e.Schema)
	}
	s += " " + printable(content(e))
	if len(e.Meta) > 0 {
		s += " meta=" + printable(string(e.Meta))
	}
	return s + " " + paint(dim, "digest "+p.Digest[:16]+"… salt "+p.Salt)
}

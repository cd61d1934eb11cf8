package storage

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/offline"
	eventlog "cairn/log"
)

func NewDump(a *cli.App) *cobra.Command {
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
		Args: cli.RangeArgs(1, 1, "one segment file"),
		RunE: func(_ *cobra.Command, args []string) error { return dump(a, args[0], from) },
	}
	cmd.Flags().Uint64Var(&from, "from", 0, "start at this position")
	return cmd
}

func dump(a *cli.App, path string, from uint64) error {
	w := bufio.NewWriterSize(a.Stdout, 64<<10)
	show := dumpJSON(w)
	if a.Text() {
		show = dumpText(a, w)
	}
	damaged, err := offline.Dump(eventlog.Disk, path, from, show)
	err = cmp.Or(err, w.Flush())
	if err == nil && damaged {
		err = errors.New("the file is corrupt; 'cairn check' suggests a remedy")
	}
	return err
}

func dumpJSON(w *bufio.Writer) func(*offline.Part) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return func(p *offline.Part) error { return e.Encode(p) }
}

func dumpText(a *cli.App, w *bufio.Writer) func(*offline.Part) error {
	colour := cli.NewTable(a.Stdout).Colour
	paint := func(look, s string) string {
		if !colour {
			return s
		}
		return look + s + cli.Reset
	}
	return func(p *offline.Part) error {
		var s string
		switch p.Kind {
		case offline.PartSegment:
			s = paint(cli.Bold, "segment") + fmt.Sprintf(" of log %s, from position %d, segment size %d", p.LogID, p.Base, p.SegmentSize)
		case offline.PartFrame:
			s = paint(cli.Bold, "frame") + fmt.Sprintf(" entry %d of term %d, positions %d to %d, %s, %s", p.Index, p.Term, p.First, p.Last, p.Time, words.Counted(p.Size, "byte"))
		case offline.PartRecord:
			s = "  " + dumpRecord(p, paint)
		case offline.PartFooter:
			s = paint(cli.Bold, "footer") + fmt.Sprintf(" positions %d to %d, %s to %s, hash %s", p.First, p.Last, p.Time, p.LastTime, p.Hash)
		}
		if p.Damage != "" {
			s = strings.TrimSpace(s + " " + paint(cli.Red, "DAMAGED: "+words.Printable(p.Damage)))
			if p.Kind == offline.PartDamage && p.Size > 0 {
				s += fmt.Sprintf("; %s skipped", words.Counted(p.Size, "byte"))
			}
		}
		_, err := fmt.Fprintf(w, "%s %s\n", paint(cli.Dim, fmt.Sprintf("%10d", p.Offset)), s)
		return err
	}
}

// dumpRecord formats a record as one line: the event's identifying fields, its optional fields, then its data.
func dumpRecord(p *offline.Part, paint func(look, s string) string) string {
	e := p.Event
	s := fmt.Sprintf("%d %s version %d %s id %s", e.Position, paint(cli.Cyan, words.Printable(e.Stream)), e.Version, paint(cli.Bold, words.Printable(e.Type)), words.Printable(e.ID))
	if e.IDChosen {
		s += " (chosen)"
	}
	s += fmt.Sprintf(" %d/%d", e.AppendPlace+1, e.AppendSize)
	names := append(cli.AttributeFlags(), "content-type", "by")
	for i, text := range append(e.Attributes(), &e.ContentType, &e.By) {
		if *text != "" {
			s += fmt.Sprintf(" %s=%s", names[i], words.Printable(*text))
		}
	}
	if e.Schema > 0 {
		s += fmt.Sprintf(" schema=%d", e.Schema)
	}
	s += " " + words.Printable(cli.EventContent(e))
	if len(e.Meta) > 0 {
		s += " meta=" + words.Printable(string(e.Meta))
	}
	return s + " " + paint(cli.Dim, "digest "+p.Digest[:16]+"… salt "+p.Salt)
}

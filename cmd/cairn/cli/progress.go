package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/offline"
)

// Progress shows the amount done, the rate and the time remaining on one terminal line. If the output is not a
// terminal, it shows nothing unless LineInterval is set.
type Progress struct {
	w     io.Writer
	Shown bool // w is a terminal
	width int  // terminal width in columns; zero if unknown
	// LineInterval is the interval between progress lines when w is not a terminal. Zero disables them.
	LineInterval time.Duration

	mu    sync.Mutex
	begun ProgressState // progress at the start of the stage; guarded by mu, like the fields below
	since time.Time     // when the stage began
	next  time.Time     // earliest time of the next redraw
	line  string        // the line currently on screen
}

// ProgressState is one progress report.
type ProgressState struct {
	offline.Progress
	Fraction float64 // fraction completed, from 0 to 1, used if Total is not set; zero if unknown
}

func (w *ProgressState) fractionDone() float64 {
	return min(max(w.Fraction, FractionOf(w.Done, w.Total)), 1)
}

// NewProgress returns a progress line on w.
func NewProgress(w io.Writer) *Progress {
	p := &Progress{w: w, Shown: IsTerminal(w), since: time.Now()}
	if f, ok := w.(*os.File); ok && p.Shown {
		p.width = windowWidth(f)
	}
	return p
}

// HeadOf returns the position of the newest event, for showing progress; 0 if nothing is shown or the
// position can't be read.
func (p *Progress) HeadOf(ctx context.Context, c *client.Client) uint64 {
	if !p.Shown {
		return 0
	}
	page, _ := c.Events(ctx, event.Filter{}, client.ReadOptions{Limit: 1, Descending: true, Raw: true})
	return page.Position
}

// FractionOf returns done/n, or 0 if n is zero (unknown).
func FractionOf(done, n uint64) float64 {
	if n == 0 {
		return 0
	}
	return float64(done) / float64(n)
}

// Stage shows the progress of an offline command.
func (p *Progress) Stage(now offline.Progress) { p.Report(ProgressState{Progress: now}) }

// Events shows the progress of a stage that is measured in events.
func (p *Progress) Events(stage string, done, total uint64) {
	p.Stage(offline.Progress{Stage: stage, Done: done, Total: total, Unit: "events"})
}

// Report shows progress. Rate and time left are those of the current stage.
func (p *Progress) Report(w ProgressState) {
	if !p.Shown && p.LineInterval == 0 {
		return
	}
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.Stage != p.begun.Stage {
		p.begun = w
		p.since = now
		p.next = time.Time{}
		if !p.Shown {
			p.next = now.Add(p.LineInterval)
		}
	}
	if now.Before(p.next) {
		return
	}
	if !p.Shown {
		p.next = now.Add(p.LineInterval)
		fmt.Fprintln(p.w, progressLine(&w, &p.begun, now.Sub(p.since)))
		return
	}
	p.next = now.Add(100 * time.Millisecond)
	p.drawLocked(progressLine(&w, &p.begun, now.Sub(p.since)))
}

// progressLine returns the text: how much is done, how fast, and the time left.
func progressLine(current, begun *ProgressState, took time.Duration) string {
	line := current.Stage
	if current.Unit != "" {
		amount, unit := words.Thousands[uint64], " "+current.Unit
		if current.Unit == "bytes" {
			amount, unit = func(n uint64) string { return words.Bytes(int64(n)) }, ""
		}
		if line != "" {
			line += ": "
		}
		line += amount(current.Done) + unit
		if current.Done > begun.Done {
			line += fmt.Sprintf(", %s/s", amount(uint64(float64(current.Done-begun.Done)/max(took.Seconds(), 0.001))))
		}
	}
	fraction := current.fractionDone()
	if fraction == 0 {
		return line
	}

	const barWidth = 20
	filled := int(fraction * barWidth)
	bar := strings.Repeat("█", filled) + strings.Repeat("░", barWidth-filled)
	line = fmt.Sprintf("%s %3.0f %%  %s", bar, fraction*100, line)
	if gained := fraction - begun.fractionDone(); gained > 0 {
		left := time.Duration(float64(took) * (1 - fraction) / gained).Round(time.Second)
		line += fmt.Sprintf(", %s left", left)
	}
	return line
}

// Show replaces the progress line with a fixed text.
func (p *Progress) Show(line string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Shown {
		p.drawLocked(line)
	}
}

// Printf writes a message above the progress.
func (p *Progress) Printf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	line := p.line
	p.drawLocked("")
	fmt.Fprintf(p.w, "cairn: "+format+"\n", args...)
	p.drawLocked(line)
}

// Clear removes the progress from the screen.
func (p *Progress) Clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.drawLocked("")
}

func (p *Progress) drawLocked(line string) {
	if p.width > 1 {
		line = words.Truncate(line, p.width-1) // a wrapped line could not be overwritten by the next redraw
	}
	if p.Shown && (line != "" || p.line != "") {
		fmt.Fprint(p.w, "\r\x1b[K"+line)
	}
	p.line = line
}

// Poll calls now and reports its result in intervals until stop is called.
func (p *Progress) Poll(pause time.Duration, now func() ProgressState) (stop func()) {
	if !p.Shown {
		return func() {}
	}
	ending, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-time.After(pause):
				p.Report(now())
			case <-ending:
				p.Clear()
				return
			}
		}
	}()
	return func() {
		close(ending)
		<-ended
	}
}

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/feature/offline"
)

// progress shows the amount done, the rate and the time remaining on one terminal line. If the output is not a
// terminal, it shows nothing unless lines is set.
type progress struct {
	w     io.Writer
	shown bool // w is a terminal
	width int  // terminal width in columns; zero if unknown
	// lines is the interval between progress lines when w is not a terminal. Zero disables them.
	lines time.Duration

	mu    sync.Mutex
	begun progressState // progress at the start of the stage; guarded by mu, like the fields below
	since time.Time     // when the stage began
	next  time.Time     // earliest time of the next redraw
	line  string        // the line currently on screen
}

// progressState is one progress report.
type progressState struct {
	offline.Progress
	fraction float64 // fraction completed, from 0 to 1, used if Total is not set; zero if unknown
}

func (w *progressState) fractionDone() float64 {
	return min(max(w.fraction, fractionOf(w.Done, w.Total)), 1)
}

func newProgress(w io.Writer) *progress {
	p := &progress{w: w, shown: isTerminal(w), since: time.Now()}
	if f, ok := w.(*os.File); ok && p.shown {
		p.width = windowWidth(f)
	}
	return p
}

// headOf returns the position of the newest event, for showing progress; 0 if nothing is shown or the
// position can't be read.
func (p *progress) headOf(ctx context.Context, c *client.Client) uint64 {
	if !p.shown {
		return 0
	}
	page, _ := c.Events(ctx, event.Filter{}, client.ReadOptions{Limit: 1, Descending: true, Raw: true})
	return page.Position
}

// fractionOf returns done/n, or 0 if n is zero (unknown).
func fractionOf(done, n uint64) float64 {
	if n == 0 {
		return 0
	}
	return float64(done) / float64(n)
}

// stage shows the progress of an offline command.
func (p *progress) stage(now offline.Progress) { p.report(progressState{Progress: now}) }

// report shows progress. Rate and time left are those of the current stage.
func (p *progress) report(w progressState) {
	if !p.shown && p.lines == 0 {
		return
	}
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.Stage != p.begun.Stage {
		p.begun, p.since, p.next = w, now, time.Time{}
		if !p.shown {
			p.next = now.Add(p.lines)
		}
	}
	if now.Before(p.next) {
		return
	}
	if !p.shown {
		p.next = now.Add(p.lines)
		fmt.Fprintln(p.w, progressLine(&w, &p.begun, now.Sub(p.since)))
		return
	}
	p.next = now.Add(100 * time.Millisecond)
	p.drawLocked(progressLine(&w, &p.begun, now.Sub(p.since)))
}

// progressLine returns the text: how much is done, how fast, and the time left.
func progressLine(w, begun *progressState, took time.Duration) string {
	s := w.Stage
	if w.Unit != "" {
		amount := func(n uint64) string {
			if w.Unit == "bytes" {
				return bytesText(int64(n))
			}
			return thousands(n)
		}
		unit := " " + w.Unit
		if w.Unit == "bytes" {
			unit = ""
		}
		if s != "" {
			s += ": "
		}
		s += amount(w.Done) + unit
		if w.Done > begun.Done {
			s += fmt.Sprintf(", %s/s", amount(uint64(float64(w.Done-begun.Done)/max(took.Seconds(), 0.001))))
		}
	}
	part := w.fractionDone()
	if part == 0 {
		return s
	}
	bar := strings.Repeat("█", int(part*20)) + strings.Repeat("░", 20-int(part*20))
	s = fmt.Sprintf("%s %3.0f %%  %s", bar, part*100, s)
	if gone := part - begun.fractionDone(); gone > 0 {
		left := time.Duration(float64(took) * (1 - part) / gone).Round(time.Second)
		s += fmt.Sprintf(", %s left", left)
	}
	return s
}

// show replaces the progress line with a fixed text.
func (p *progress) show(line string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shown {
		p.drawLocked(line)
	}
}

// printf writes a message above the progress.
func (p *progress) printf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	line := p.line
	p.drawLocked("")
	fmt.Fprintf(p.w, "cairn: "+format+"\n", args...)
	p.drawLocked(line)
}

// clear removes the progress from the screen.
func (p *progress) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.drawLocked("")
}

func (p *progress) drawLocked(line string) {
	if p.width > 1 {
		line = truncate(line, p.width-1) // a wrapped line could not be overwritten by the next redraw
	}
	if p.shown && (line != "" || p.line != "") {
		fmt.Fprint(p.w, "\r\x1b[K"+line)
	}
	p.line = line
}

// poll calls now and reports its result in intervals until stop is called.
func (p *progress) poll(pause time.Duration, now func() progressState) (stop func()) {
	if !p.shown {
		return func() {}
	}
	ending, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-time.After(pause):
				p.report(now())
			case <-ending:
				p.clear()
				return
			}
		}
	}()
	return func() {
		close(ending)
		<-ended
	}
}

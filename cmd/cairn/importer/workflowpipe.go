package importer

import (
	"bufio"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"cairn/cmd/cairn/cli"
	"cairn/event"
)

// maxHold limits how long a pipe is held back, because one from 'cairn export --follow' never ends.
const maxHold = 10 * time.Second

// checkedPipe applies a workflowCheck to input that can be read only once, and may never end. It passes lines on at once, up
// to the first exported event that may reach a workflow. That workflow's history may be anywhere in the rest, so it holds
// the rest in a temporary file until the input ends, for at most maxHold. It is not safe for concurrent use.
type checkedPipe struct {
	check *workflowCheck
	file  *importFile

	hasWoken bool // a line was passed on that a workflow may have received

	held    *os.File     // nil until lines are held
	decoder *gob.Decoder // reads held; nil before and after that
	pending chan parsed  // non-nil while a goroutine reads the next line of the input
}

// heldLine is the part of a parsed line that is needed to send it, if --map has not built it.
type heldLine struct {
	Line              int
	Event             event.Event
	Origin            cli.Position
	NewID, IsDangling bool
	Err               string
}

// read returns the next line, as importFile.read does.
func (c *checkedPipe) read(ctx context.Context) parsed {
	p := c.next(ctx)
	if late, ok := errors.AsType[*lateHistoryError](p.err); ok {
		late.hasWoken = c.hasWoken
	}
	return p
}

func (c *checkedPipe) next(ctx context.Context) parsed {
	if c.decoder != nil {
		return c.readHeld()
	}
	if c.pending != nil {
		return c.awaitPending()
	}
	p := c.readChecked(ctx)
	if p.err != nil || c.held != nil || !c.check.mayWake(&p.event) {
		return p
	}
	isExported := p.origin.Position > 0
	if !isExported {
		c.hasWoken = true
		return p
	}
	isNew, err := c.check.isNew(ctx, &p)
	if err != nil {
		return ended(0, err)
	}
	if !isNew {
		return p
	}

	if err := c.hold(ctx, p); err != nil {
		return ended(0, err)
	}
	c.hasWoken = true
	return c.readHeld()
}

// readChecked returns the next line of the input, or a fatal error if it belongs to a late history.
func (c *checkedPipe) readChecked(ctx context.Context) parsed {
	p := c.file.read()
	if p.err != nil {
		return p
	}
	if err := c.check.add(ctx, &p, false); err != nil || len(c.check.refused) > 0 {
		return ended(0, cmp.Or(err, c.check.refusal()))
	}
	return p
}

// readBefore is like readChecked, but returns io.EOF if the deadline passes first. The line then stays pending.
func (c *checkedPipe) readBefore(ctx context.Context, deadline <-chan time.Time) parsed {
	pending := make(chan parsed, 1)
	go func() { pending <- c.readChecked(ctx) }()
	select {
	case p := <-pending:
		return p
	case <-deadline:
		c.pending = pending
		return ended(0, io.EOF)
	}
}

func (c *checkedPipe) awaitPending() parsed {
	p := <-c.pending
	c.pending = nil
	return p
}

// hold checks the lines that arrive within maxHold, and stores them after p.
func (c *checkedPipe) hold(ctx context.Context, p parsed) (err error) {
	failed := func(err error) error {
		return fmt.Errorf("buffer the input: %w; pass a file, or set TMPDIR to a larger disk", err)
	}
	if c.held, err = os.CreateTemp("", "cairn-import-"); err != nil {
		return failed(err)
	}
	_ = os.Remove(c.held.Name()) // unlink it now, so that a crash leaves no payloads; Windows refuses that until close

	w := bufio.NewWriter(c.held)
	encoder := gob.NewEncoder(w)
	for deadline := time.After(maxHold); p.err != io.EOF; p = c.readBefore(ctx, deadline) {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case p.fatal && p.line == 0:
			return p.err
		case p.fatal: // the unread rest may have a history, so no held line is sent
			return fmt.Errorf("line %d: %w", p.line, p.err)
		}
		line := heldLine{Line: p.line, Event: p.event, Origin: p.origin, NewID: p.newID, IsDangling: p.isDangling}
		if p.err != nil {
			line.Err = explain(p.err)
		}
		if err := encoder.Encode(&line); err != nil {
			return failed(err)
		}
	}
	if err := w.Flush(); err != nil {
		return failed(err)
	}
	_, err = c.held.Seek(0, io.SeekStart)
	c.decoder = gob.NewDecoder(bufio.NewReader(c.held))
	return err
}

func (c *checkedPipe) readHeld() parsed {
	var line heldLine
	err := c.decoder.Decode(&line)
	if err == io.EOF && c.pending != nil {
		c.decoder = nil
		return c.awaitPending()
	}
	if err != nil {
		return ended(0, err)
	}
	p := parsed{line: line.Line, event: line.Event, origin: line.Origin, newID: line.NewID, isDangling: line.IsDangling}
	if line.Err != "" {
		p.err = errors.New(line.Err)
	}
	return p
}

// close removes the temporary files. A failure only leaves them behind.
func (c *checkedPipe) close() {
	if c.pending != nil {
		c.awaitPending()
	}
	_ = c.check.woken.close()
	if c.held != nil {
		_ = c.held.Close()
		_ = os.Remove(c.held.Name())
	}
}

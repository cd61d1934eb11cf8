package importer

import (
	"context"
	"io"
	"iter"
	"slices"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
)

type importLine struct {
	number int
	event  event.Event
	found  client.Result // if Duplicate is set, the log has or had the event, and it is not sent
	rowID  bool          // its id was made from its row
	newID  bool          // it had no id
	origin cli.Position
}

// run sends every event and handles its outcome.
//
// Three goroutines form a pipeline: parse reads the file, appends compares each line with the log and adds it to
// im.pending, and the caller's goroutine matches each response to the oldest pending line in handleOutcome.
func (im *importer) run(ctx context.Context, c *client.Client, file *importFile) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	input := make(chan parsed)
	go im.parse(ctx, file, input) // ends with ctx, or after its current read
	if im.flags.survey != nil {   // the caller closes the survey, so wait for parse, which a regular file cannot block
		defer func() {
			cancel()
			for range input {
			}
		}()
	}

	o := client.PipelineOptions{Window: im.flags.Window, InOrder: im.flags.Window == 0, KeepErased: true, Interrupted: im.interrupted()}
	o.OneByOne = o.InOrder && !im.flags.ContinueOnError && im.existing.cluster.ClusterVersion >= event.ClusterVersionDependent
	more, err := im.send(ctx, c, input, o)
	if err != nil {
		return err
	}
	if more {
		o.OneByOne = false
		if _, err := im.send(ctx, c, input, o); err != nil {
			return err
		}
	}

	switch err := im.broken.err; {
	case err == nil:
		return ctx.Err()
	case im.broken.line == 0:
		return err
	default:
		im.report(im.broken.line, err)
		return errStopped
	}
}

// send sends the pending lines and then new ones. With OneByOne, the cluster stops at the first rejected line. If that event is already in
// the log, more is true, and the caller must send the rest without OneByOne, because many duplicates may follow.
func (im *importer) send(ctx context.Context, c *client.Client, input <-chan parsed, o client.PipelineOptions) (more bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	enough := make(chan struct{})
	for out, err := range c.AppendStream(ctx, im.appends(ctx, input, enough), o) {
		refused := out.Err != nil
		if err == nil {
			err = im.handleOutcome(ctx, out)
		}
		switch {
		case err != nil:
			im.mu.Lock()
			im.overran = !o.OneByOne
			im.mu.Unlock()
			cancel() // before leaving the loop, so that the input ends
			return false, err
		case refused && o.OneByOne:
			close(enough)
			return true, nil
		}
	}
	return false, nil
}

// interruptedEvery is the shortest time between two messages about interruptions.
const interruptedEvery = 10 * time.Second

func (im *importer) interrupted() func(error) {
	var last time.Time
	return func(err error) {
		if now := time.Now(); now.Sub(last) >= interruptedEvery {
			last = now
			im.bar.Printf("interrupted (%s), continuing", explain(err))
		}
	}
}

// parse reads events until they end or ctx is done.
func (im *importer) parse(ctx context.Context, file *importFile, to chan<- parsed) {
	defer close(to)
	defer func() { _ = file.close() }() // a failure only leaves temporary files behind
	read := file.read
	if im.pipeCheck != nil {
		pipe := &checkedPipe{check: im.pipeCheck, file: file}
		defer pipe.close()
		read = func() parsed { return pipe.read(ctx) }
	}
	for {
		p := read()
		if p.err == io.EOF || ctx.Err() != nil {
			return
		}
		if p.err == nil && p.event.Erased && im.existing.cluster.ClusterVersion < event.ClusterVersionErasedCopies {
			im.erased.Add(1)
			continue
		}
		if p.newID {
			im.withoutIDs.Store(true)
		}
		select {
		case to <- p:
		case <-ctx.Done():
		}
		if p.fatal || ctx.Err() != nil {
			return
		}
	}
}

// lookUp adapts p to the log, and returns the stored event if the cluster would not deduplicate p itself.
func (im *importer) lookUp(ctx context.Context, p *parsed) (*event.Event, error) {
	if err := im.findFormer(ctx, im.existing.c, p); err != nil {
		return nil, err
	}
	if p.repeats {
		p.rowID = false // alikeNotes reports this case
		return &p.event, nil
	}

	stored, err := im.existing.find(ctx, &p.event, p.origin)
	isStoredIntact := stored != nil && stored.Compensates != ""
	if err != nil || !p.isDangling || isStoredIntact {
		return stored, err
	}
	target, err := im.existing.byID(ctx, &event.Event{Stream: p.event.Stream, ID: p.event.Compensates})
	if target == nil { // no earlier import has appended it either
		im.flags.detach(p)
	}
	return stored, err
}

// compareWithLog sets p.found if lookUp finds the same event, and p.err if it finds a different one or fails.
func (im *importer) compareWithLog(ctx context.Context, p *parsed) {
	stored, err := im.lookUp(ctx, p)
	if err == nil && stored == nil {
		err = im.existing.checkNotRunning(ctx, &p.event)
	}
	switch {
	case err != nil:
		*p = parsed{err: err, fatal: true}
	case stored == nil: // the event is new, or the cluster deduplicates it
	case isStoredAs(stored, &p.event):
		p.found = client.Result{Duplicate: true, Erased: stored.Erased}
	default:
		p.err = conflict(stored, &p.event, false)
	}
}

// appends yields the events to send until enough is closed. With --continue-on-error it reports
// invalid lines. Otherwise an invalid line ends the input, and is reported after all lines before
// it have their responses.
func (im *importer) appends(ctx context.Context, input <-chan parsed, enough <-chan struct{}) iter.Seq[event.Append] {
	im.mu.Lock()
	pending := slices.Clone(im.pending)
	im.mu.Unlock()
	return func(yield func(event.Append) bool) {
		for _, line := range pending {
			if !line.found.Duplicate && !yield(event.Append{Events: []event.Event{line.event}}) {
				return
			}
		}
		for im.broken.err == nil {
			var p parsed
			var ok bool
			select {
			case p, ok = <-input:
			case <-ctx.Done():
			case <-enough:
			}
			if !ok {
				return
			}
			if p.err == nil && !p.newID && !p.found.Duplicate {
				im.compareWithLog(ctx, &p)
			}
			if p.err != nil && im.flags.ContinueOnError && !p.fatal {
				im.report(p.line, p.err)
				continue
			}
			if p.err != nil {
				im.broken = p // read only after this goroutine has ended
				return
			}

			im.mu.Lock()
			im.pending = append(im.pending, importLine{p.line, p.event, p.found, p.rowID, p.newID, p.origin})
			im.countExistingLocked()
			im.mu.Unlock()
			if !p.found.Duplicate && !yield(event.Append{Events: []event.Event{p.event}}) {
				return
			}
		}
	}
}

// Package waker wakes workflows that wait for read model rows, and those whose events their consumer group has dropped
// or skipped. Package server/node starts it on every node. Deterministic event IDs deduplicate the appends.
package waker

import (
	"context"
	"errors"
	"time"

	"cairn/event"
	"cairn/feature/process/nodelog"
	"cairn/feature/task"
	"cairn/fsm"
)

// Proposer proposes appends. *cluster.Node implements it.
type Proposer interface {
	Propose(ctx context.Context, a *event.Append) (event.Outcome, error)
}

// stepTime limits one step of the task, and one check of a projection.
const stepTime = time.Minute

// waker holds the dependencies of rowWatch, dropWatch and moveWatch. It is safe for concurrent use.
type waker struct {
	*nodelog.Workflows
	cluster Proposer
	auth    bool // this node requires tokens even before the cluster does
}

// Start starts the task. A step succeeds only if no wake-up is outstanding, except those that wait for a projection's build, so tests can
// await them. The caller must close it before the state machine.
func Start(r *task.Runner, all *nodelog.Workflows, c Proposer, auth bool) *task.Loop {
	s := &waker{all, c, auth}
	rows := &rowWatch{waker: s}
	drops := &dropWatch{waker: s}
	moves := &moveWatch{waker: s}
	return r.Start(task.Task{Name: "workflows", Every: rowsEvery, Stop: rows.stop, Step: func(ctx context.Context) error {
		s.DropOldCaches()
		if !s.Reads.Loaded() || len(s.Reads.Groups().All()) == 0 {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, stepTime)
		defer cancel()
		if moves.find() { // rescan all waits, because those of a temporarily deleted group were skipped
			rows.stop()
		}
		return errors.Join(rows.look(ctx), drops.look(ctx), moves.look(ctx))
	}})
}

// wakeAsOperator appends a workflow wake-up event as the operator. It is deduplicated if other nodes append it too.
func (s *waker) wakeAsOperator(ctx context.Context, woken event.Event) error {
	a := event.Append{Events: []event.Event{woken}}
	if s.Reads.AsksCallers(s.auth) {
		a.ByNumber = event.ByOperator
	}
	return s.appendOnce(ctx, &a)
}

// appendOnce proposes an append that other nodes may also propose. An already used event ID counts as success.
func (s *waker) appendOnce(ctx context.Context, a *event.Append) error {
	o, err := s.cluster.Propose(ctx, a)
	if err == nil && !o.OK() && o.Code != event.IDReused {
		err = fsm.Refusal(&o)
	}
	return err
}

// Package watchdog lets long work show that it is advancing, so that its caller can tell it from work that hangs. The
// context carries the observer, because the work is often several packages away from it. Package feature/task observes
// the steps of background tasks. All functions are safe for concurrent use.
package watchdog

import "context"

type observerKey struct{}

// With returns a context for which NoteProgress calls observe. observe must be quick, and safe for concurrent use.
func With(ctx context.Context, observe func()) context.Context {
	return context.WithValue(ctx, observerKey{}, observe)
}

// NoteProgress reports that the work has completed a piece, such as a batch of events or a block of a file. Do not call it for
// a retry or while polling, because that would hide a hang. It does nothing if ctx has no observer.
func NoteProgress(ctx context.Context) {
	if observe, ok := ctx.Value(observerKey{}).(func()); ok {
		observe()
	}
}

// Check calls NoteProgress and returns ctx.Err(). A loop calls it between the pieces of its work.
func Check(ctx context.Context) error {
	NoteProgress(ctx)
	return ctx.Err()
}

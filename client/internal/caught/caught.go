// Package caught recovers from panics in application callbacks that run on the client's goroutines. The application
// cannot recover there itself, so a panic would otherwise crash it. Packages client and process use it, and it is safe
// for concurrent use.
package caught

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
)

// ErrExited is the outcome of a function that called runtime.Goexit.
var ErrExited = errors.New("the function was ended by runtime.Goexit, for example by a test that failed")

// Run calls f and then passes its outcome to done: the returned error, an error that describes a panic, or ErrExited.
// After ErrExited, the goroutine exits.
//
// As in net/http, a panic's stack trace is written to standard error. The error does not wrap the panic value, so that
// a panic cannot be mistaken for a deliberate result such as client.Park.
func Run(f func() error, done func(error)) {
	err := ErrExited
	defer func() {
		if value := recover(); value != nil {
			fmt.Fprintf(os.Stderr, "cairn: recovered from a panic: %v\n%s", value, debug.Stack())
			err = fmt.Errorf("panic%s: %v", place(), value)
		}
		done(err)
	}()
	err = f()
}

// place returns the source location of the current panic, such as " at /src/order.go:31". Only Run's deferred function
// may call it.
//
// A deferred function may recover and panic again, as OpenTelemetry's Span.End does. The frames of the original panic
// are then still on the stack, so place reports the oldest panic above Run.
func place() (at string) {
	var callers [256]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(3, callers[:])])
	panicked := false // the next frame outside the runtime caused a panic
	for more := true; more; {
		var f runtime.Frame
		switch f, more = frames.Next(); {
		case strings.HasSuffix(f.Function, "/internal/caught.Run"):
			return at
		case f.Function == "runtime.gopanic":
			panicked = true
		case panicked && !strings.HasPrefix(f.Function, "runtime.") && !strings.HasPrefix(f.Function, "internal/runtime/"):
			at, panicked = fmt.Sprintf(" at %s:%d", f.File, f.Line), false
		}
	}
	return at
}

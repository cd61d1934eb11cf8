// Package caught runs a program's functions on the goroutines of the client. The program can't recover from a panic there, so the
// panic would end it. Packages client and process call it, from any goroutine.
package caught

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
)

// ErrExited is the outcome of a function that has ended its goroutine.
var ErrExited = errors.New("the function was ended by runtime.Goexit, for example by a test that failed")

// Run calls f, and then done with its outcome: what it has returned, an error that describes its panic, or ErrExited. After
// ErrExited the goroutine ends.
//
// The stack of a panic goes to standard error, as with net/http. The error doesn't wrap the value of the panic, because a
// panic must not pass for a decision such as client.Park.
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

// place returns where the panic has happened, such as " at /src/order.go:31". Only the deferred function of Run may call it.
func place() string {
	var callers [32]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(3, callers[:])])
	for more := true; more; {
		var f runtime.Frame
		if f, more = frames.Next(); !strings.HasPrefix(f.Function, "runtime.") && !strings.HasPrefix(f.Function, "internal/runtime/") {
			return fmt.Sprintf(" at %s:%d", f.File, f.Line)
		}
	}
	return ""
}

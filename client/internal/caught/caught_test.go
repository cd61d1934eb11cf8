package caught

import (
	"fmt"
	"runtime"
	"testing"
)

func TestRun_NamesOriginalPanic(t *testing.T) {
	var want string
	Run(func() error {
		defer func() { panic(recover()) }()
		defer func() { defer panic(recover()) }()
		_, file, line, _ := runtime.Caller(0)
		want = fmt.Sprintf("panic at %s:%d: broken", file, line+2)
		panic("broken")
	}, func(err error) {
		if err.Error() != want {
			t.Errorf("got %q, want %q", err, want)
		}
	})
}

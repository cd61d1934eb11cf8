package node_test

import (
	"fmt"
	"os"
	"runtime"
	"testing"

	"cairn/internal/testutil/parallelism"
)

// Many tests of this package repair, rebuild or verify whole nodes. At the parallelism of nodetest.Main, they would starve
// the other nodes in this process for seconds.
func TestMain(m *testing.M) {
	if err := parallelism.Set(max(4, runtime.GOMAXPROCS(0))); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

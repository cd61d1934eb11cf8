// Package parallelism raises the parallelism of test packages that mostly wait for elections, restarts and file transfers.
package parallelism

import (
	"flag"
	"strconv"
)

// Set sets how many parallel tests of a package run at once, unless -parallel does. TestMain calls it. By
// default there is one for each processor.
func Set(tests int) error {
	given := false
	flag.Parse()
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if given {
		return nil
	}
	return flag.Set("test.parallel", strconv.Itoa(tests))
}

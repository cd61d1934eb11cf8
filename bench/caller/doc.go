// Command bench-caller is the application that bench/peers measures. It loads streams, handles commands, appends,
// subscribes and runs workers, using Cairn's Go client or pgx.
//
// It is a separate binary so that it can also be built with the client of an earlier release, so it may use only
// released APIs. The python and typescript directories implement the load and command jobs in those languages.
//
// Each implementation reads a job description as JSON from standard input. It prints "begin" after warming up, "end"
// when the time is up, and then its result as one line of JSON. It verifies every event that it receives, and fails on
// the first mismatch.
package main

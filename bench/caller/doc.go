// Command bench-caller is the application that bench/peers measures. It loads streams, handles commands, appends,
// subscribes, reads rows and pages, and runs workers,
// using Cairn's Go client or pgx.
//
// It is a separate binary so that it can also be built with the client of an earlier release, so it may use only
// released APIs. The python and typescript directories implement the load, decide and page jobs in those languages.
//
// Each implementation follows the protocol of package turn. It verifies every event and row that it receives, and fails
// on the first mismatch.
package main

// Command bench-caller is the application in the benchmark of package bench/peers: it loads streams, decides, appends and follows,
// with Cairn's Go client or with pgx.
//
// It is a program of its own, so that it can be built with the client of an earlier version, too. For that it may use only what
// released versions have. The folders python and typescript have the same program for loads and decisions in these languages.
//
// Each of them reads an order as JSON from its standard input. It prints the line "begin" when it has warmed up, "end" when the time is
// over, and then its result as one line of JSON. It checks every event that it gets, and fails at the first wrong one.
package main

// Package measure contains the code shared by `cairn bench`, bench/peers and bench/scale. Run generates load and
// records latencies, Conn is a client with low CPU overhead, and Table formats the results.
package measure

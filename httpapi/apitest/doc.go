// Package apitest is the test harness for the HTTP API. It serves an in-memory node on loopback or in a synctest
// bubble. Tests can inject delays, replication lag and failures. Server.Do validates every response against the OpenAPI
// document.
//
// This package imports httpapi and its subpackages, so their tests must be in external _test packages to use it.
// Clients and commands are tested with the simpler package memserver.
//
// A Server is safe for concurrent use. While it runs, modify the fields of its Node only inside Node.Set.
package apitest

// Package e2e holds the tests of packages client and client/process that need a server or SQLite.
//
// "go mod tidy" also downloads the test dependencies of every package that a program imports. Nothing imports this
// package, so applications do not inherit its dependencies. scripts/client-deps.sh enforces the separation.
package e2e

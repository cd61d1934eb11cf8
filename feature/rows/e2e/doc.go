// Package e2e holds the tests of package rows that need whole nodes. In that package's directory, they would make Go compile
// most of the server a second time, against the variant of rows that includes export_test.go.
package e2e

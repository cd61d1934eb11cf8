// Package version defines the release version used by the binaries, packages, container image and OpenAPI document.
//
// pip and npm need the version in the clients' own files too. TestVersion in package clients lists every file to
// update.
package version

// Number is the version of the current or upcoming release. scripts/version.sh parses the declaration.
const Number = "0.11.0"

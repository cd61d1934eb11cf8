// Package version has the version of these sources. Programs, packages, the image and the OpenAPI document take it from here.
//
// pip and npm need it in the clients' own files, too. TestVersion of the package clients names each place that has to follow a change.
package version

// Number is the version of the release that these sources are, or lead to. scripts/version.sh reads this line.
const Number = "0.6.0"

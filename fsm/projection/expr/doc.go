// Package expr evaluates CEL expressions (https://cel.dev) over JSON deterministically: the same input produces the
// same bytes on every node and in every release.
//
// cel-go is used only for parsing. This package evaluates expressions under one of several versioned rule sets, called
// engines. Map members are sorted bytewise, and no result depends on a clock, randomness or Go's map iteration order.
// Each evaluation has a budget of steps, whose count depends only on the expression and its input.
//
// The text of an evaluation error is stored in the failed projection row and compared by 'cairn check', so it must
// never change. Errors from Compile are not stored, and suggest a fix (suggestions.go).
//
// Programs and values are immutable and safe for concurrent use.
package expr

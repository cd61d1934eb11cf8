// Package projections defines the commands for projections and schemas, those that query state (state, why, diff, sql and
// mirror), and apply.
package projections

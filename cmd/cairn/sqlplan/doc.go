// Package sqlplan rewrites SQLite queries so that division behaves consistently, and warns about results that may be
// misleading.
//
// A division keeps its fraction unless both operands are integers that come from neither a row field nor event data.
// This matches Postgres, where those fields are numeric. SQLite on its own decides per value, and would truncate 81/2.
//
// The query text is searched only for '/'. SQLite compiles the query, and the bytecode (EXPLAIN) shows where each value
// comes from. Names, aliases and subqueries are resolved by then, so the way a query is written does not matter.
// SQLite's bytecode is not a stable interface, so the tests compare random queries with exact results to detect changes
// after an upgrade.
//
// Warnings are based on the query and on whole columns, so one can appear even if the query filters out the affected
// rows.
//
// Package sqlcache is the caller. Calls may be concurrent.
package sqlplan

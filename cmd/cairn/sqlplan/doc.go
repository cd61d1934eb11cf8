// Package sqlplan gives queries one rule for numbers, and finds what a person should know about their answers.
//
// The rule: a division keeps its fraction, unless both sides are whole numbers that come from no field of a row and from
// no event's data. Postgres divides so, because those fields are numeric there. SQLite alone would look at each value, and
// cut off 81/2.
//
// The text of a query is only searched for '/'. SQLite compiles the query, and its program (EXPLAIN) shows where each value
// comes from. Names, aliases and subqueries are resolved by then, so the spelling of a query makes no difference. SQLite
// doesn't promise to keep its instructions. The tests compare random queries with exact results, so an update shows a change.
//
// A warning is about the query and whole columns. It also comes if the query leaves out the rows that it is about.
//
// Package sqlcache calls it. Calls may be concurrent.
package sqlplan

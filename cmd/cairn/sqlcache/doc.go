// Package sqlcache runs SQL queries over projection rows and events, which it caches in local SQLite files.
//
// Ask determines which tables a query uses, updates them to a single log position, and runs the query read-only on that
// snapshot.
//
// Each combination of log and token has its own file, because tokens differ in what they can read. Each query first
// purges data erased or deleted since the previous query from all tables in its file. Files that can no longer be
// queried, that belong to other tokens and may contain such data, or that have been unused for a week are deleted once
// they have no readers. A point-in-time query uses a temporary file.
//
// Only one query at a time updates a file. Others wait for it, but queries that are already reading continue. A crash
// can leave tables at different positions, which the next query reconciles. The cache can be deleted at any time.
package sqlcache

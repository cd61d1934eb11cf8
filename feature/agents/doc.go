// Package agents exposes the event log to LLM agents as six Model Context Protocol (MCP) tools. Serve serves one MCP
// client over stdio, and Handler serves many over HTTP.
//
// The tools use the ordinary Go client, so the cluster enforces the caller's permissions, and appends have the usual
// atomicity and retry guarantees.
//
//   - Each result is a text of at most maxAnswer bytes. A truncated result explains how to get the rest.
//   - Event content is prefixed with "| " and its line breaks are escaped, so an event cannot impersonate Cairn's
//     output.
//   - Appends use optimistic concurrency, based on the position of the agent's last read. On a conflict nothing is
//     written, and the result lists the newer events.
//
// tools.json contains the tool descriptions that models see.
package agents

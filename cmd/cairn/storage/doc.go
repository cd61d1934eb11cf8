// Package storage defines the commands that back up, restore and verify a log, and those that check, repair and recover
// the files of a stopped node.
package storage

// Package events defines the commands that append, read, search, import, export and remove events.
package events

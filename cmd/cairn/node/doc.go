// Package node defines the commands that run nodes in this process: serve and dev.
package node

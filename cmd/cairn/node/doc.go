// Package node defines the commands that run nodes in this process: serve and dev. It also defines init, which writes an
// application for dev to run.
package node

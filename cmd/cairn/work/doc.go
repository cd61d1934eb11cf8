// Package work defines the commands for consumer groups, webhooks, workflows (processes) and timers.
package work

// Package cluster defines the commands that prepare, inspect, change, benchmark and test a cluster.
package cluster

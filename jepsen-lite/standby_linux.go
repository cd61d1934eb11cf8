package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"cairn/jepsen-lite/lab"
)

// addStandby adds a node that must never vote. Clients and faults treat it like any other.
func (e *trial) addStandby() error {
	n, err := e.lab.Add()
	if err == nil {
		n.Change(func(c *lab.Command) { c.Args = append(c.Args, "-standby") })
	}
	return err
}

// checkStandby searches the membership changes in the nodes' logs for a promotion of the standby. Polling the status
// could miss a brief promotion.
func (e *trial) checkStandby() error {
	standby := e.lab.Node(e.nodes + 1).Name() // also a prefix of the node's later IDs
	added := false
	for _, n := range e.lab.Nodes() {
		lines, err := os.ReadFile(n.LogFile())
		if err != nil {
			return err
		}
		if bytes.Contains(lines, []byte("change=promote server="+standby)) {
			return fmt.Errorf("%s promoted standby %s to voter", n.Name(), standby)
		}
		added = added || bytes.Contains(lines, []byte("change=add server="+standby))
	}
	if !added {
		return errors.New("no node logged the addition of the standby, so a promotion could not be detected either")
	}
	return nil
}

//go:build !unix

package cluster

import "time"

func (n *Node) cpuTime() time.Duration { return 0 }

package lab

// Client is the machine number of the harness and its clients. Nodes are numbered from 1.
const Client = 0

// Link is a one-way network path between two machines.
type Link struct{ From, To int }

// OneWay returns all links from a machine in from to one in to.
func OneWay(from, to []int) []Link {
	var links []Link
	for _, f := range from {
		for _, t := range to {
			if f != t {
				links = append(links, Link{f, t})
			}
		}
	}
	return links
}

// Between returns all links between a and b, in both directions. Cutting them divides the cluster.
// With one node in a, that node is alone; with [Client] in b, clients don't reach the nodes in a,
// which still reach each other and the other nodes.
func Between(a, b []int) []Link { return append(OneWay(a, b), OneWay(b, a)...) }

// Ring returns the links to cut so that each node reaches a different majority. The nodes form a ring in the given order, and each keeps
// its nearest neighbours. With three nodes, the middle one reaches both others. With fewer, no link is cut.
func Ring(nodes []int) []Link {
	n := len(nodes)
	if n == 3 {
		return Between(nodes[:1], nodes[2:])
	}
	reach := (n/2 + 1) / 2 // on each side; with the node itself 2*reach+1 ≥ n/2+1
	var links []Link
	for i, a := range nodes {
		for j, b := range nodes {
			if distance := (j - i + n) % n; min(distance, n-distance) > reach {
				links = append(links, Link{a, b})
			}
		}
	}
	return links
}

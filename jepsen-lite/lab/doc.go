// Package lab runs nodes as real processes. Each has its own network namespace, and the harness
// forwards all packets between them.
//
// [Enter] moves the program into new namespaces, which isolates it from the host and guarantees cleanup however it
// exits: the kernel kills all processes in a PID namespace when its first process exits, and removes mounts, interfaces
// and network namespaces with their last user. [New] then builds the network, and a [Node] starts, kills and pauses a
// process.
//
// Every namespace has one Ethernet device, which is one end of a veth pair. The other end is in the harness's
// namespace, where only a packet socket reads it. The harness copies each packet from one pair to another, or drops it.
// Partitions, packet loss and delays are therefore simple to implement, apply per direction and pair of machines, take
// effect with the next packet, and are counted. This needs no external commands, and no bridge, packet filter or netem,
// which some kernels lack. A partition behaves like an unplugged cable: connections stay open and hang, and the sender
// gets no error. [Lab.Intercept] instead stalls single connections between nodes, and delivers their packets later.
//
// The lab is unsuitable for network benchmarks. A small request with its response takes about
// 0.2 ms, compared with 0.05 ms on loopback, and most of the difference is CPU time of the harness.
//
// The lab needs Linux. On other systems the package provides only the partition topologies. All methods
// may be called concurrently.
package lab

// Package launch is how nodes are started on this machine: by `cairn dev`, the benchmarks, jepsen-lite
// and tests. It has their free ports ([Ports]), their arguments ([Node]), their processes ([Process]),
// and the question whether they are ready ([Ready]).
//
// On Linux a process ends with the program that started it, however that ends. On other systems that
// program must stop it. Everything here may be called concurrently.
package launch

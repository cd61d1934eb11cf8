// Package launch starts local nodes for `cairn dev`, the benchmarks, jepsen-lite and tests. It allocates ports
// ([Ports]), builds arguments ([Node]), manages processes ([Process]) and checks readiness ([Ready]).
//
// On Linux, a child process is killed when its parent exits for any reason. On other systems, the parent must stop it.
// The package is safe for concurrent use.
package launch

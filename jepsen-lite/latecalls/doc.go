// Package latecalls is a fault run, written as a test. It checks that no attempt of an administrative call or a removal undoes
// what came after it.
//
// Operators call the Go client, through gateways that lose responses and deliver requests late, while the leader of three real nodes
// is paused or killed. Each operator owns its resources and waits for each call, so a sequential model predicts every result and
// every state. The test needs Linux, but no namespaces.
package latecalls

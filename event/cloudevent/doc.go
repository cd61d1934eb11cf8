// Package cloudevent converts between Cairn events and CloudEvents 1.0 (https://cloudevents.io), as described in
// examples/cloudevents/README.md. Its functions are stateless and safe for concurrent use.
package cloudevent

// Package cloudevent converts events to CloudEvents 1.0 (https://cloudevents.io) and back, as
// examples/cloudevents/README.md says. All of it is a pure function of its arguments.
package cloudevent

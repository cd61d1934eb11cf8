package apitest

// Request headers for sending and receiving CloudEvents.
const (
	IsCloudEvent = "Content-Type: application/cloudevents+json"
	IsBatch      = "Content-Type: application/cloudevents-batch+json"
	AsksOne      = "Accept: application/cloudevents+json"
	AsksBatch    = "Accept: application/cloudevents-batch+json"
)

// CloudEvent returns a JSON CloudEvent with the required attributes, followed by the fields in more.
func CloudEvent(id, more string) string {
	return `{"specversion":"1.0","id":"` + id + `","source":"/shop","type":"OrderPlaced"` + more + `}`
}

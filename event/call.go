package event

// A call is a request with an idempotency key, together with all of its retries. The log records a call in the header of the system
// event that the call appends. If the call appends none, or needs several commands, an event of StreamCalls records it instead.
// A call whose commands select their targets also records its beginning there, with the status 202.
const (
	StreamCalls       = "$calls"
	TypeCallConcluded = "call-concluded"
)

// CallConcluded holds what the response to a repeated call needs. It has no text from the request or the response, which could be
// personal data.
type CallConcluded struct {
	Status int    `json:"status"`           // HTTP status of the response
	Code   string `json:"code,omitempty"`   // error code, if the call was rejected
	Result uint64 `json:"result,omitempty"` // a position or a count from the response; its meaning depends on the route
}

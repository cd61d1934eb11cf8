package httpapi

import (
	"testing"
	"time"

	"cairn/event"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

func TestRefusals_AreBounded(t *testing.T) {
	r := refusals{now: time.Now}
	for i := range 2*maxRefusals + 3 {
		r.add(t.Context(), &event.Append{Events: make([]event.Event, i)}, &event.Outcome{}, request.Problemf("overloaded", ""))
	}
	all := r.newest(nil, &access.Caller{Rights: event.Rights{Admin: true}}, refusalsQuery{limit: maxRefusals})
	if len(all) != maxRefusals || all[0].Events != 2*maxRefusals+2 || all[maxRefusals-1].Events != maxRefusals+3 {
		t.Errorf("%d refusals, from %d to %d", len(all), all[0].Events, all[len(all)-1].Events)
	}
}

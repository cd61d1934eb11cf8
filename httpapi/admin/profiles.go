package admin

import (
	"bytes"
	"net/http"
	"runtime/pprof"
	"strconv"
	"time"

	"cairn/client/api"
	"cairn/httpapi/request"
)

// readProfile handles GET /debug/pprof/{profile}. It avoids net/http/pprof, which also exposes the command line and
// registers global handlers. Profiles contain function names and counts, but no values from memory.
func (s *Service) readProfile(x *request.Exchange) error {
	name, err := x.PathText("profile")
	if err != nil {
		return err
	}
	p := x.Params()
	seconds := p.Number("seconds", 30, 1, 3600)
	if name != "profile" && p.Has("seconds") {
		p.Fault("seconds", "is only for /debug/pprof/profile")
	}
	if p.Err != nil {
		return p.Err
	}
	x.LogAct("take a profile", "profile", request.Clip(name))
	x.Timer.TakesLong()
	var profile bytes.Buffer
	switch name {
	case "profile":
		err = profileProcessor(x, &profile, time.Duration(seconds)*time.Second)
	case "heap", "allocs", "goroutine":
		err = pprof.Lookup(name).WriteTo(&profile, 0)
	case "stacks": // goroutine stacks as text, without function arguments, which may contain user data
		err = pprof.Lookup("goroutine").WriteTo(&profile, 1)
	default:
		err = request.Problemf(api.CodeNotFound, "there is no profile %q; use profile, heap, allocs, goroutine or stacks", request.Clip(name))
	}
	if err != nil {
		return err
	}
	x.Header().Set("Content-Type", "application/octet-stream")
	x.Header().Set("Content-Length", strconv.Itoa(profile.Len()))
	x.WriteHeader(http.StatusOK)
	return x.Send(profile.Bytes())
}

// profileProcessor records a CPU profile for the given duration. It stops early if the client disconnects, its token
// becomes invalid, or the node shuts down.
func profileProcessor(x *request.Exchange, profile *bytes.Buffer, long time.Duration) error {
	x.LiftDeadline()
	x.Access.EndWithToken()
	if pprof.StartCPUProfile(profile) != nil {
		return request.Problemf(api.CodeOverloaded, "the node is already recording a CPU profile; retry when it has finished")
	}
	defer pprof.StopCPUProfile()
	select {
	case <-time.After(long):
		return nil
	case <-x.Ending.Done():
		if reason := x.EndReason(); reason != nil { // the caller's token is no longer valid
			return reason
		}
		return request.Problemf(api.CodeTimeout, "the node ended the profile early, because it is shutting down or now requires tokens")
	case <-x.Request.Context().Done():
		if reason := x.EndReason(); reason != nil {
			return reason
		}
		return request.Gone(x.Request.Context().Err())
	}
}

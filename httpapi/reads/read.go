package reads

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/cloudevent"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/index"
	"cairn/httpapi/apischema"
	"cairn/httpapi/request"
)

// readEvent handles GET /v1/events/{position}.
func (s *Service) readEvent(x *request.Exchange) error {
	at, err := x.PathPosition()
	if err != nil {
		return err
	}
	return s.respondEvent(x, at, func(v *fsm.View) (event.Event, error) { return v.Event(at.N) })
}

// readVersion handles GET /v1/streams/{stream}/events/{version}.
func (s *Service) readVersion(x *request.Exchange, name string) error {
	n, err := x.PathNumber("version")
	if err != nil {
		return err
	}
	at := request.Position{N: n, Log: x.Log, Stream: name}
	return s.respondEvent(x, at, func(v *fsm.View) (event.Event, error) {
		e, err := v.EventAt(name, n)
		return e, s.StreamError(err, v, name, rows.Moment{Version: n})
	})
}

// readID handles GET /v1/streams/{stream}/ids/{id}.
func (s *Service) readID(x *request.Exchange, name string) error {
	id, err := x.PathText("id")
	if err != nil {
		return err
	}
	if err := request.CheckText("id", id, event.MaxID); err != nil {
		return err
	}
	return s.respondEvent(x, request.Position{Log: x.Log}, func(v *fsm.View) (event.Event, error) {
		e, err := v.EventByID(name, id)
		isDeleted := errors.Is(err, fsm.ErrDeleted)
		err = s.NotFound(err, fmt.Sprintf("stream %q has no event with the id %q", name, id))
		if p, ok := errors.AsType[*request.Problem](err); ok && isDeleted {
			p.Number("deleted_position", e.Position)
			if erasure := v.Erasures.FirstErasureID(e.Position); erasure != "" {
				p.Text("erasure", erasure)
			}
		}
		return e, err
	})
}

// respondEvent responds with the single event that find returns. at is the position or version from the request, which
// must be valid in this log.
func (s *Service) respondEvent(x *request.Exchange, at request.Position, find func(*fsm.View) (event.Event, error)) error {
	p := x.Params()
	q, as := p.ReadOptions(), p.Format(x, request.AsPage, request.AsCloudEvent)
	p.Previews(as)
	asOf, err := x.AwaitRead(p, at)
	if err != nil {
		return err
	}
	e, err := func() (event.Event, error) {
		v := s.Reads.View(asOf)
		defer v.Close()
		return find(v)
	}()
	if err != nil {
		return s.NotFound(err, "there is no such event as of position "+strconv.FormatUint(asOf, 10))
	}
	if err := x.Access.MayReadEvent(&e); err != nil {
		return err
	}
	form, err := s.Converter(x.Request.Context(), q)
	if err != nil {
		return err
	}
	a, err := form.Convert(&e)
	if err != nil {
		return err
	}
	body := x.Budget().NewBuffer()
	defer body.Release()
	if err := body.Grow(a.JSONSize()); err != nil {
		return err
	}
	x.Meter.CountRead(1)
	if as == request.AsCloudEvent {
		return x.AnswerAs(request.MediaCloudEvent, http.StatusOK, cloudevent.Append(body.B, a.Event, a.Upcast))
	}
	body.B = event.AppendJSON(body.B, a.Event)
	return x.Answer(http.StatusOK, body.B)
}

// headStream handles HEAD /v1/streams/{stream}.
func (s *Service) headStream(x *request.Exchange, name string) error {
	at, err := x.AwaitRead(x.Params())
	if err != nil {
		return err
	}
	version, err := s.version(name, at)
	if err != nil {
		return err
	}
	return respondVersion(x, version)
}

// version returns a stream's version as of position at, or a not-found problem if the stream does not exist.
func (s *Service) version(stream string, at uint64) (uint64, error) {
	v := s.Reads.View(at)
	defer v.Close()
	head, err := headOf(v, stream)
	return head.Version, err
}

func headOf(v *fsm.View, stream string) (index.Head, error) {
	head, err := v.Head(stream)
	if err == nil && head.Version == 0 {
		err = request.Problemf(api.CodeNotFound, "stream %q does not exist", stream)
	}
	return head, err
}

// headerShortPages declares that the client follows next after a short or empty page of streams. It is a header because nodes up
// to release 0.9 reject unknown query parameters.
const headerShortPages = "Cairn-Short-Pages"

// listStreams handles GET /v1/streams.
func (s *Service) listStreams(x *request.Exchange) error {
	p := x.Params()
	prefix, after := p.Name("prefix"), p.Name("after")
	limit := int(p.Number("limit", request.DefaultLimit, 1, request.MaxLimit))
	at, err := x.AwaitRead(p)
	if err != nil {
		return err
	}
	if err := x.CheckLiteral(event.Query{StreamPrefix: prefix}, nil); err != nil {
		return err
	}
	allowShort := x.Request.Header.Get(headerShortPages) == "true"
	streams, next, err := func() ([]event.StreamVersion, string, error) {
		v := s.Reads.View(at)
		defer v.Close()
		return v.StreamPage(prefix, after, limit, allowShort)
	}()
	if err != nil {
		return err
	}
	var page StreamPage
	if next != "" {
		page.Next = nextURL(x, p, at, at, parameter{"after", next})
	}
	for _, stream := range streams {
		page.Streams = append(page.Streams, ListedStream{apischema.StreamName(stream.Stream), apischema.Version(stream.Version)})
	}
	return x.AnswerJSON(http.StatusOK, &page)
}

// respondVersion responds to a HEAD request with the stream's version as its ETag, honouring If-Match and
// If-None-Match.
func respondVersion(x *request.Exchange, version uint64) error {
	must, err := x.Tags("If-Match")
	if err != nil {
		return err
	}
	known, err := x.Tags("If-None-Match")
	if err != nil {
		return err
	}
	x.Header()["Etag"] = []string{request.ETag(version)}
	switch {
	case must.Given() && !must.Match(version):
		x.WriteHeader(http.StatusPreconditionFailed)
	case known.Given() && known.Match(version):
		x.WriteHeader(http.StatusNotModified)
	default:
		x.WriteHeader(http.StatusOK)
	}
	return nil
}

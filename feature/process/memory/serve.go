package memory

import (
	"bufio"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/appendjson"
	"cairn/feature/process"
)

// request is one input line from a test written in another language. ../DESIGN.md describes the protocol.
type request struct {
	Define *struct {
		Name string `json:"name"`
		api.ProcessDefinition
	} `json:"define"`
	Append []jsontext.Value   `json:"append"`
	Next   string             `json:"next"`
	Report *api.ProcessReport `json:"report"`
	Settle *struct {
		Position uint64 `json:"position"`
		How      string `json:"how"`
		In       string `json:"in"`
		Reason   string `json:"reason"`
	} `json:"settle"`
	Retry bool `json:"retry"`
	Row   *struct {
		Projection string         `json:"projection"`
		Key        string         `json:"key"`
		State      jsontext.Value `json:"state"`
	} `json:"row"`
	Select jsontext.Value `json:"select"`
}

// selected is the JSON form of a Selection.
type selected struct {
	Events     []jsontext.Value `json:"events"`
	Row        jsontext.Value   `json:"row,omitzero"`
	Conditions []jsontext.Value `json:"conditions"`
}

type answer struct {
	Error    string            `json:"error,omitzero"`
	Events   []jsontext.Value  `json:"events"`
	Now      time.Time         `json:"now,omitzero"`
	Delivery *Delivery         `json:"delivery,omitzero"`
	Left     string            `json:"left,omitzero"`
	Problems []Problem         `json:"problems,omitempty"`
	Reply    *api.ProcessReply `json:"reply,omitzero"`
	Selected *selected         `json:"selected,omitzero"`
}

// server serves one test.
type server struct {
	*Cluster     // nil until the first define request
	told     int // number of events already sent to the test
}

// Serve reads one JSON request per line from in and writes one response line for each, until EOF.
func Serve(in io.Reader, out io.Writer) error {
	var s server
	lines := bufio.NewReader(in)
	for {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) && len(line) == 0 {
			return nil
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		var req request
		var response answer
		err = json.Unmarshal(line, &req, json.RejectUnknownMembers(true))
		if err == nil {
			err = s.do(&req, &response)
		}
		if err != nil {
			response.Error = err.Error()
		}
		if s.Cluster != nil {
			for ; s.told < len(s.Log); s.told++ {
				response.Events = append(response.Events, event.AppendJSON(nil, &s.Log[s.told]))
			}
			response.Now = s.Clock
		}
		encoded, err := json.Marshal(&response, jsontext.AllowInvalidUTF8(true))
		if err != nil {
			return err
		}
		if _, err := out.Write(append(encoded, '\n')); err != nil {
			return err
		}
	}
}

func (s *server) do(r *request, a *answer) error {
	switch d := r.Define; {
	case d != nil:
		if err := process.Check(d.Name, &d.ProcessDefinition); err != nil {
			return err
		}
		if s.Cluster == nil {
			s.Cluster = New(d.Name, &d.ProcessDefinition)
			s.Clock = s.Clock.Truncate(time.Millisecond) // timestamps in other languages may have only millisecond precision
		}
		return s.Define(d.Name, &d.ProcessDefinition)
	case s.Cluster == nil:
		return errors.New("the first request is define")
	case r.Next != "":
		return s.next(r.Next, a)
	case r.Report != nil:
		reply, err := s.Report(r.Report)
		a.Reply = &reply
		return err
	case r.Settle != nil:
		var in *time.Duration
		if r.Settle.In != "" {
			d, err := event.ParseDuration(r.Settle.In)
			if err != nil {
				return err
			}
			in = &d
		}
		s.Settle(r.Settle.Position, r.Settle.How, in, r.Settle.Reason)
	case r.Select != nil:
		return s.read(r.Select, a)
	case r.Retry:
		s.Retry()
	case r.Row != nil:
		if r.Row.State.Kind() == 'n' { // JSON null
			r.Row.State = nil
		}
		return s.SetRow(r.Row.Projection, r.Row.Key, r.Row.State)
	}
	for i, raw := range r.Append {
		e, err := event.DecodeNew(raw)
		if err == nil {
			err = s.Add(e)
		}
		if err != nil {
			return fmt.Errorf("event %d: %w", i, err)
		}
	}
	return nil
}

func (s *server) next(within string, a *answer) error {
	d, err := event.ParseDuration(within)
	if err != nil {
		return err
	}
	end := s.Clock.Add(max(d, 0))
	a.Delivery, err = s.Next(end)
	if a.Delivery == nil {
		a.Problems = s.Problems()
	} else {
		a.Left = end.Sub(s.Clock).String()
	}
	return err
}

// read answers a select request.
func (s *server) read(request []byte, a *answer) error {
	var streams []string
	var query event.Query
	var projection, key string
	err := event.DecodeObject(request, func(name string, d *event.Decoder) (err error) {
		switch name {
		case "streams":
			raw, err := d.Raw()
			if err != nil {
				return err
			}
			return json.Unmarshal(raw, &streams)
		case "query":
			query, err = appendjson.DecodeQuery(d)
			return err
		case "projection":
			return d.Text(&projection)
		case "key":
			return d.Text(&key)
		}
		return event.ErrUnknownMember
	})
	if err != nil {
		return err
	}
	var read Selection
	if projection != "" {
		read, err = s.SelectRow(projection, key)
	} else {
		read, err = s.Select(streams, query)
	}
	if err != nil {
		return err
	}
	a.Selected = &selected{Row: read.Row}
	for i := range read.Events {
		a.Selected.Events = append(a.Selected.Events, event.AppendJSON(nil, &read.Events[i]))
	}
	a.Selected.Conditions, err = appendjson.EncodeConditions(read.Conditions)
	return err
}

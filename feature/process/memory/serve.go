package memory

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"cairn/client/api"
	"cairn/event"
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
}

type answer struct {
	Error    string            `json:"error,omitzero"`
	Events   []jsontext.Value  `json:"events"`
	Now      time.Time         `json:"now,omitzero"`
	Delivery *Delivery         `json:"delivery,omitzero"`
	Left     string            `json:"left,omitzero"`
	Problems []Problem         `json:"problems,omitempty"`
	Reply    *api.ProcessReply `json:"reply,omitzero"`
}

// server serves one test.
type server struct {
	*Cluster     // nil until the first define request
	told     int // number of events already sent to the test
}

// Serve reads one JSON request per line from in and writes one response line for each, until EOF.
func Serve(in io.Reader, out io.Writer) error {
	var s server
	for lines := bufio.NewReader(in); ; {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) && len(line) == 0 {
			return nil
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		var r request
		var a answer
		if err = json.Unmarshal(line, &r, json.RejectUnknownMembers(true)); err == nil {
			err = s.do(&r, &a)
		}
		if err != nil {
			a.Error = err.Error()
		}
		if s.Cluster != nil {
			for ; s.told < len(s.Log); s.told++ {
				a.Events = append(a.Events, event.AppendJSON(nil, &s.Log[s.told]))
			}
			a.Now = s.Clock
		}
		b, err := json.Marshal(&a, jsontext.AllowInvalidUTF8(true))
		if err == nil {
			_, err = out.Write(append(b, '\n'))
		}
		if err != nil {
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
	case r.Retry:
		s.Retry()
	case r.Row != nil:
		if r.Row.State.Kind() == 'n' {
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
	if a.Delivery, err = s.Next(end); a.Delivery == nil {
		a.Problems = s.Problems()
	} else {
		a.Left = end.Sub(s.Clock).String()
	}
	return err
}

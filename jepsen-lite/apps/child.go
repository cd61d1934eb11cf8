package apps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"

	"cairn/internal/launch"
	"cairn/jepsen-lite/history"
)

// child is an application in another process. It exchanges JSON lines on its standard input and output:
//
//	to the child         from the child
//	settings             {}, when it is ready
//	{"id", "call"}       {"id", "state"}, for each invocation of the callback
//	{"id", "choice"}     {"id", "returned"}, at the end of the call
type child struct {
	command *exec.Cmd
	exited  chan struct{}

	mu     sync.Mutex
	input  *json.Encoder // guarded by mu
	lastID int           // guarded by mu
	calls  sync.Map      // the chan message of each running call, by ID
}

type settings struct {
	Config
	Handlers       int     `json:"handlers"`
	AttemptTimeout float64 `json:"attempt_timeout"` // in seconds, as are the following
	RetryFor       float64 `json:"retry_for"`
	HoldTime       float64 `json:"hold_time"`
	StepTime       float64 `json:"step_time"`
}

type message struct {
	ID       int             `json:"id"`
	Call     *history.Call   `json:"call,omitempty"`
	State    []string        `json:"state,omitempty"`
	Choice   *Choice         `json:"choice,omitempty"`
	Returned *history.Return `json:"returned,omitempty"`
}

func startChild(config Config, program string, args ...string) (App, error) {
	command := exec.Command(program, args...)
	command.Env, command.Stderr = append(launch.Environment(), "PYTHONPATH=clients/python"), os.Stderr
	stdin, inErr := command.StdinPipe()
	stdout, outErr := command.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, err
	}
	if err := command.Start(); err != nil {
		return nil, err
	}
	c := &child{command: command, exited: make(chan struct{}), input: json.NewEncoder(stdin)}
	output := json.NewDecoder(stdout)
	c.send(settings{config, handlers, history.DecisionAttemptTimeout.Seconds(), history.DecisionRetryFor.Seconds(), history.HoldTime.Seconds(), StepTime.Seconds()})
	err := output.Decode(new(message))
	go c.receive(output)
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("%s did not start (run this in the root of the repository): %w", command, err)
	}
	return c, nil
}

func (c *child) Close() {
	_ = c.command.Process.Kill() // it may have exited already
	<-c.exited
	_ = c.command.Wait() // it reports the signal
}

func (c *child) send(line any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.input.Encode(line) // it fails only if the process has exited, which receive detects
}

func (c *child) receive(output *json.Decoder) {
	defer close(c.exited)
	for {
		var m message
		if output.Decode(&m) != nil {
			return
		}
		if inbox, ok := c.calls.Load(m.ID); ok {
			inbox.(chan message) <- m
		}
	}
}

func (c *child) Call(ctx context.Context, call history.Call, decide Callback) history.Return {
	c.mu.Lock()
	c.lastID++
	id := c.lastID
	c.mu.Unlock()
	inbox := make(chan message, 1)
	c.calls.Store(id, inbox)
	defer c.calls.Delete(id)
	c.send(message{ID: id, Call: &call})
	for {
		select {
		case m := <-inbox:
			if m.Returned != nil {
				return *m.Returned
			}
			c.send(message{ID: id, Choice: new(decide(m.State))})
		case <-c.exited:
			return crashed(fmt.Errorf("%s has exited", c.command))
		case <-ctx.Done():
			return crashed(context.Cause(ctx))
		}
	}
}

package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"

	"cairn/internal/launch"
)

// child is an application in another process, which exchanges JSON lines. It writes {} when it is ready, answers each
// {"id", "deployment", "command"} with {"id", "result"} in any order, and exits at the end of its input.
type child struct {
	command *exec.Cmd
	exited  chan struct{}
	lastID  atomic.Int64
	calls   sync.Map // the chan string of each running command, by ID

	mu    sync.Mutex
	input *json.Encoder // guarded by mu
}

type response struct {
	ID     int64  `json:"id"`
	Result string `json:"result"`
}

func startChild(program string, args ...string) (App, error) {
	command := exec.Command(program, args...)
	command.Env = append(launch.Environment(), "PYTHONPATH=clients/python")
	command.Stderr = os.Stderr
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
	err := output.Decode(new(response))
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

func (c *child) receive(output *json.Decoder) {
	defer close(c.exited)
	for {
		var r response
		if err := output.Decode(&r); err != nil {
			return
		}
		if inbox, ok := c.calls.Load(r.ID); ok {
			inbox.(chan string) <- r.Result
		}
	}
}

func (c *child) Do(ctx context.Context, d *Deployment, command Command) string {
	id := c.lastID.Add(1)
	inbox := make(chan string, 1)
	c.calls.Store(id, inbox)
	defer c.calls.Delete(id)
	c.mu.Lock()
	err := c.input.Encode(map[string]any{"id": id, "deployment": d, "command": command})
	c.mu.Unlock()
	if err != nil {
		return Failure(err)
	}
	select {
	case result := <-inbox:
		return result
	case <-c.exited:
		return Failure(fmt.Errorf("%s has exited", c.command))
	case <-ctx.Done():
		return Failure(context.Cause(ctx))
	}
}

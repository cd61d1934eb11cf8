package client

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// message is one message of a text/event-stream: lines of the form "name: value", followed by an empty line.
type message struct {
	id    string
	event string
	data  []byte
}

// position returns the position and the log in the message's id, which is position@log.
func (m *message) position() (uint64, string, error) {
	if m.id == "" {
		return 0, "", nil
	}
	number, log, _ := strings.Cut(m.id, "@")
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return 0, "", fmt.Errorf("id %q does not begin with a position", m.id)
	}
	return n, log, nil
}

// messageReader parses a text/event-stream (WHATWG HTML, section 9.2).
type messageReader struct {
	r *bufio.Reader
	m message
}

// next returns the next message. It is valid until the next call. Unlike a browser, next also returns
// messages without data: they are heartbeats.
func (r *messageReader) next() (*message, error) {
	r.m = message{data: r.m.data[:0]}
	begun, hasData := false, false
	for {
		line, err := r.readLine()
		if err != nil {
			return nil, err
		}
		if len(line) == 0 {
			if begun {
				return &r.m, nil
			}
			continue
		}

		name, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(name) {
		case "id":
			begun = true
			r.m.id = string(value)
		case "event":
			begun = true
			r.m.event = string(value)
		case "data":
			if hasData {
				r.m.data = append(r.m.data, '\n')
			}
			begun, hasData = true, true
			r.m.data = append(r.m.data, value...)
		}
	}
}

// readLine returns the next line without its line terminator. The slice is valid until the next call.
func (r *messageReader) readLine() ([]byte, error) {
	line, err := r.r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		var rest []byte
		begin := bytes.Clone(line)
		rest, err = r.r.ReadBytes('\n')
		line = append(begin, rest...)
	}
	if err != nil {
		return nil, err
	}
	return bytes.TrimSuffix(line[:len(line)-1], []byte("\r")), nil
}

package httpapi_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"cairn/httpapi/apitest"
)

// The Python client sends Expect, and its first line only after the final response has begun. Go's HTTP client cannot do that.
func TestDuplex_AfterExpect(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for path, line := range map[string]string{
		"/v1/append?on_error=continue&duplex=true": `{"request":7,"events":[{"stream":"a","type":"A"}]}`,
		"/v1/reads": `{"request":7,"target":"/v1/streams/a/events"}`,
	} {
		host := strings.TrimPrefix(ts.URL, "http://")
		conn, err := net.Dial("tcp", host)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: %s\r\n%s\r\nTransfer-Encoding: chunked\r\nExpect: 100-continue\r\n\r\n", path, host, apitest.IsLines)
		from := bufio.NewReader(conn)
		response, err := http.ReadResponse(from, nil)
		if err == nil && response.StatusCode == http.StatusContinue {
			response, err = http.ReadResponse(from, nil)
		}
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%s: got %v and %v, want status 200", path, response, err)
		}

		fmt.Fprintf(conn, "%x\r\n%s\n\r\n", len(line)+1, line)
		if answer, err := bufio.NewReader(response.Body).ReadString('\n'); !strings.Contains(answer, `"request":7`) {
			t.Errorf("%s: got %q and %v, want the answer to the line", path, answer, err)
		}
	}
}

package httpapi_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

func BenchmarkAppend(b *testing.B) {
	store := apitest.NewNode()
	s := benchServer(b, store)
	body := `{"type":"FundsDeposited","data":{"amount":12.5,"text":"` + strings.Repeat("x", 160) + `"},"tags":["customer:9"],"meta":{"actor":"me"}}`
	b.ReportAllocs()
	for b.Loop() {
		r := httptest.NewRequest("POST", "http://localhost/v1/streams/account-7/events", strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code != 201 {
			b.Fatal(w.Body)
		}
	}
}

func BenchmarkAppend100(b *testing.B) {
	store := apitest.NewNode()
	s := benchServer(b, store)
	one := `{"type":"FundsDeposited","data":{"amount":12.5,"text":"` + strings.Repeat("x", 160) + `"},"tags":["customer:9"],"meta":{"actor":"me"}}`
	body := "[" + strings.Repeat(one+",", 99) + one + "]"
	b.SetBytes(int64(len(body)))
	b.ReportAllocs()
	for b.Loop() {
		r := httptest.NewRequest("POST", "http://localhost/v1/streams/account-7/events", strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code != 201 {
			b.Fatal(w.Body)
		}
	}
}

func BenchmarkPage(b *testing.B) {
	s := benchServer(b, apitest.Filled(200))
	b.ReportAllocs()
	for b.Loop() {
		r := httptest.NewRequest("GET", "http://localhost/v1/events?after=20&limit=100", nil)
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code != 200 {
			b.Fatal(w.Body)
		}
	}
}

// Measures the poll that a web UI tab sends twice a second, with no new events and with more than it can show.
func BenchmarkTab(b *testing.B) {
	store := apitest.Filled(200)
	s := benchServer(b, store)
	for name, after := range map[string]string{"nothing": strconv.FormatUint(store.Last(), 10), "events": "20"} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				r := httptest.NewRequest("GET", "http://localhost/v1/events?system=false&after="+after+"&order=desc&limit=31&preview=400&consistency=local", nil)
				r.Header.Set("Accept", "*/*")
				w := httptest.NewRecorder()
				s.ServeHTTP(w, r)
				if w.Code != 200 {
					b.Fatal(w.Body)
				}
			}
		})
	}
}

// Measures pipelined appends to one stream over one connection.
func BenchmarkLines(b *testing.B) {
	ts := apitest.Serve(b, apitest.NewNode())
	line := apitest.One("a") + "\n"
	r, w := io.Pipe()
	go func() {
		block := strings.Repeat(line, 100)
		for range b.N/100 + 1 {
			if _, err := io.WriteString(w, block); err != nil {
				return
			}
		}
		w.Close()
	}()
	req, err := http.NewRequest("POST", ts.URL+"/v1/append?on_error=continue", r)
	if err != nil {
		b.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-ndjson")
	resp, err := ts.HTTP2.Do(req)
	if err != nil {
		b.Fatal(err)
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		b.Fatal(err)
	}
}

func benchServer(b *testing.B, store *apitest.Node) *httpapi.Server {
	return apitest.Serve(b, store).Server
}

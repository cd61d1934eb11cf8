package request

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gorilla/mux"

	"cairn/client/api"
)

const PathStreamEvents = "/v1/streams/{stream}/events"

// WithName returns a handler that passes the validated projection or group name from the URL path to handle.
func WithName(handle func(x *Exchange, name string) error) func(*Exchange) error {
	return func(x *Exchange) error {
		name, err := x.PathName()
		if err != nil {
			return err
		}
		return handle(x, name)
	}
}

// WithStream returns a handler that passes the validated stream name from the URL path to handle.
func WithStream(handle func(x *Exchange, stream string) error) func(*Exchange) error {
	return func(x *Exchange) error {
		name, err := x.PathStream()
		if err != nil {
			return err
		}
		return handle(x, name)
	}
}

// Probes are the paths that are served even if the node is busy. Otherwise monitoring would
// consider a busy node dead.
var Probes = []string{"/healthz", "/readyz", "/metrics"}

// Router dispatches requests to their routes.
type Router struct {
	*mux.Router
	plain  map[string]http.Handler // fast path for routes without path variables, keyed by path
	events http.Handler            // fast path for PathStreamEvents, the most frequently used route
}

func (r *Router) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	path := request.URL.EscapedPath()
	handler := r.plain[path]
	if handler != nil {
		handler.ServeHTTP(w, request)
		return
	}
	if rest, ok := strings.CutPrefix(path, "/v1/streams/"); ok && r.events != nil {
		if stream, ok := strings.CutSuffix(rest, "/events"); ok && stream != "" && !strings.Contains(stream, "/") {
			w.(*Exchange).inPath = stream
			r.events.ServeHTTP(w, request)
			return
		}
	}
	r.Router.ServeHTTP(w, request)
}

// withSlashes lets two variables take the rest of the path: the index of a Merkle tree tile, and a timer ID, whose
// encoded slash a proxy may have decoded.
var withSlashes = strings.NewReplacer("{tile}", "{tile:.+}", "/timers/{id}", "/timers/{id:.+}")

// NewRouter returns a router that never redirects. It matches the encoded path, so a name may contain a percent-encoded
// slash. Paths with variables are tried in the order of routes.
func NewRouter(routes []Route) *Router {
	router := &Router{Router: mux.NewRouter().UseEncodedPath().SkipClean(true), plain: map[string]http.Handler{}}
	routesByPath := map[string][]Route{}
	for _, r := range routes {
		routesByPath[r.Path] = append(routesByPath[r.Path], r)
	}
	for i := range routes {
		path := routes[i].Path
		if routesByPath[path] == nil {
			continue // the path was registered with its first route
		}
		handler := handlerOf(routesByPath[path])
		pattern := withSlashes.Replace(path)
		delete(routesByPath, path)
		switch {
		case routes[i].Traits&AlsoName != 0:
			router.Handle(pattern, handler).Methods(routes[i].Method)
		case path == PathStreamEvents:
			router.events = handler
		case strings.Contains(path, "{"):
			router.Handle(pattern, handler)
		default:
			router.plain[path] = handler
		}
	}
	router.NotFoundHandler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		x := w.(*Exchange)
		x.Fail(Problemf(api.CodeNotFound, "there is no route %s; GET /v1/openapi.json describes all routes", x.Request.URL.EscapedPath()))
	})
	return router
}

// handlerOf returns a handler that dispatches by method among routes, which all have the same path.
func handlerOf(routes []Route) http.Handler {
	var methods []string
	for i := range routes {
		methods = append(methods, routes[i].Method)
	}
	// Every GET route also has HEAD. net/http then sends only the header.
	if i := slices.Index(methods, "GET"); i >= 0 && !slices.Contains(methods, "HEAD") {
		head := routes[i]
		head.Method = "HEAD"
		routes = append(slices.Clone(routes), head)
		methods = append(methods, "HEAD")
	}

	allow := strings.Join(methods, ", ")
	queryNames := make([][]string, len(routes))
	for i := range routes {
		queryNames[i] = routes[i].queryNames()
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x := w.(*Exchange)
		x.Request = r
		x.Route = routes[0].Path
		for i := range routes {
			route := &routes[i]
			if route.Method == r.Method {
				x.takes = queryNames[i]
				x.run(route)
				return
			}
		}
		p := Problemf(api.CodeMethodNotAllowed, "%s supports only %s", x.Route, allow)
		p.header = [2]string{"Allow", allow}
		x.Fail(p)
	})
}

// run authorizes and rate-limits the request, and then calls the handler. A panic fails only this request: run responds
// with a problem, or aborts the response if it has already started.
func (x *Exchange) run(route *Route) {
	x.write = route.Traits&Writes != 0
	defer func() {
		value := recover()
		if value == http.ErrAbortHandler {
			panic(value)
		}
		if p := x.Node.Panicked(x.Route, value); p != nil {
			if x.Status != 0 {
				panic(http.ErrAbortHandler)
			}
			x.problem(p)
		}
	}()
	err := x.Access.authorize(route)
	if limitErr := x.Meter.admit(route); limitErr != nil { // rate-limit forbidden requests too, because a client may retry them in a tight loop
		err = limitErr
	}
	if err == nil {
		err = x.callHandler(route)
	}

	if limitErr := x.Meter.reject(); limitErr != nil { // a request to a MayEndWork route did not end work
		err = limitErr
	}
	if err != nil {
		x.Fail(err)
	}
	if x.paced { // renew the write deadline so that net/http can finish the response
		_ = x.Controller.SetWriteDeadline(time.Now().Add(x.Node.StallTimeout))
	}
}

// callHandler validates what handlers do not check themselves, and then calls the route's handler.
func (x *Exchange) callHandler(route *Route) error {
	if err := x.readLogHeader(); err != nil {
		return err
	}
	if route.Traits&TakesParams == 0 {
		if err := x.Params().Err; err != nil {
			return err
		}
	}
	if route.Repeat != nil {
		return x.serveCall(route)
	}
	return route.Handle(x)
}

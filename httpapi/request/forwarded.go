package request

import "strings"

// Prefixed prepends the X-Forwarded-Prefix set by reverse proxies to path, giving the path that the client must use.
// With several proxies, the outermost prefix comes first. An invalid prefix is ignored.
func (x *Exchange) Prefixed(path string) string {
	prefix := ""
	for part := range strings.SplitSeq(strings.Join(x.Request.Header["X-Forwarded-Prefix"], ","), ",") {
		prefix += strings.TrimRight(strings.TrimSpace(part), "/")
	}
	isAbsolutePath := strings.HasPrefix(prefix, "/") && !strings.HasPrefix(prefix, "//") // "//" would begin a host name
	if !isAbsolutePath || len(prefix) > 1024 || strings.ContainsFunc(prefix, notInPath) {
		return path
	}
	return prefix + path
}

// NextAfter returns the URL of the next page: the request's URL with the "after" parameter replaced.
func (x *Exchange) NextAfter(after string) string {
	q := x.Request.URL.Query()
	q.Set("after", after)
	return x.Prefixed(x.Request.URL.EscapedPath()) + "?" + q.Encode()
}

func notInPath(c rune) bool {
	return c <= ' ' || c >= 0x7f || strings.ContainsRune(`?#"<>\^`+"`{|}", c)
}

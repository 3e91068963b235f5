//go:build clients && linux

package clients

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// startProxy returns the URL of a proxy before a server. The first part of a path names a fault, which each
// request below it meets. So a scenario lists its faults as addresses, and the proxy needs no state.
func startProxy(t *testing.T, server string) string {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fault, rest, _ := strings.Cut(r.RequestURI[1:], "/")
		switch fault {
		case "stopping":
			refuse(w, http.StatusServiceUnavailable, "STOPPING")
			return
		case "denied":
			refuse(w, http.StatusForbidden, "PERMISSION_DENIED")
			return
		case "grpc":
			_, _ = io.Copy(io.Discard, r.Body) // unread bytes would reset the connection
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				defer conn.Close()
				_, _ = io.WriteString(conn, "\x00\x00\x00\x04\x00\x00\x00\x00\x00") // the first frame of HTTP/2
			}
			return
		}
		passed, err := http.NewRequestWithContext(r.Context(), r.Method, server+"/"+rest, r.Body)
		if err != nil {
			panic(err)
		}
		passed.Header, passed.ContentLength = r.Header, r.ContentLength
		answer, err := http.DefaultTransport.RoundTrip(passed)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		defer answer.Body.Close()
		switch fault {
		case "bad-gateway":
			http.Error(w, "<html>Bad Gateway</html>", http.StatusBadGateway)
			return
		case "silent":
			<-r.Context().Done()
		case "cut":
			w.WriteHeader(answer.StatusCode)
			copyUntilID(w, answer.Body)
			_ = http.NewResponseController(w).Flush() // the client may have left
		case "lose":
		}
		panic(http.ErrAbortHandler) // closes the connection
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}

func refuse(w http.ResponseWriter, status int, reason string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"error":{"reason":%q,"message":"says the proxy","outcome":"not_done","retryable":%t}}`, reason, status >= 500)
}

// copyUntilID copies server-sent events up to the first that has an id, and adds the beginning of another one.
func copyUntilID(w io.Writer, events io.Reader) {
	hasID := false
	for lines := bufio.NewScanner(events); lines.Scan(); {
		fmt.Fprintln(w, lines.Text())
		if hasID = hasID || strings.HasPrefix(lines.Text(), "id: "); hasID && lines.Text() == "" {
			fmt.Fprint(w, "id: cut\nevent: delete\ndata: {\"key\":\"cut\"}\n")
			return
		}
	}
}

package httpapi

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/perdure/perdure/gateway/httpjson"
)

// A route that reports progress checks the permission of each step. It gets none of them done for a user
// who has lost the permission since the request began. Package server tests the streams of the steps.
func TestLongRoutesAreReviewed(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	n := start(t, 1, a.secure)[0]
	root := n.visit(t, a.trusted(a.issue("root")))
	const leaver = "    - {name: leaver, allow: [{may: [write-realm]}, {may: [administer], clusters: ['*']}]}\n"
	v := n.visit(t, a.trusted(a.issue("leaver")))
	working := func() int { return n.api.slots.count("leaver", 0) }
	names := strings.NewReplacer("{cluster}", "main", "{store}", "orders")
	for _, route := range routes {
		if !route.long {
			continue
		}
		root.do("POST /realm/apply", object{"document": shop(1) + grants() + leaver})
		body, rest := io.Pipe()
		method, path, _ := strings.Cut(names.Replace(route.pattern), " ")
		request := must(http.NewRequestWithContext(t.Context(), method, v.origin+prefix+path, body))
		request.Header.Set("Content-Type", "application/json")
		request.Header.Set("Accept", linesType)
		answered := make(chan string, 1)
		go func() {
			answer := must(v.client.Do(request))
			text := must(io.ReadAll(answer.Body))
			_ = answer.Body.Close() // it is read
			answered <- string(text)
		}()
		must(rest.Write([]byte("{")))
		eventually(t, "the request has begun", func() bool { return working() == 1 })
		root.do("POST /realm/apply", object{"document": shop(1) + grants()})
		_, _ = rest.Write([]byte("}")) // the server may have refused the request by now
		_ = rest.Close()               // it cannot fail
		lines := strings.Split(strings.TrimSpace(<-answered), "\n")
		var last struct{ Error httpjson.Failure }
		if err := json.Unmarshal([]byte(lines[len(lines)-1]), &last); err != nil || last.Error.Reason != "PERMISSION_DENIED" {
			t.Errorf("%s: %v", route.pattern, lines)
		}
		eventually(t, "the request has ended", func() bool { return working() == 0 })
	}
}

func TestOpeningTakesAWord(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	root := start(t, 1, a.secure)[0].visit(t, a.trusted(a.issue("root")))
	root.do("POST /realm/apply", object{"document": shop(1) + grants()})
	root.ask("POST /realm/apply", object{"document": shop(1)}).refused(409, "WOULD_OPEN", "security")
	root.ask("POST /realm/apply", object{"document": shop(1), "allow_delete": true}).refused(409, "WOULD_OPEN", "security")
	root.do("POST /realm/apply", object{"document": shop(1), "allow_open": true}).has("revision", "2")
}

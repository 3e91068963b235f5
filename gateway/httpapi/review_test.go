//go:build integration

package httpapi

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/testnet"
)

// A route that reports progress checks the permission of each step. It gets none of them done for a user
// who has lost the permission since the request began. Package server tests the streams of the steps.
func TestLongRoutesAreReviewed(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLongRoutesAreReviewed)
}

func testLongRoutesAreReviewed(t *testing.T) {
	a := apitest.NewAuthority(t)
	n := start(t, 1, a.Secure)[0]
	root := n.visit(a.Trusted(a.Issue("root")))
	const leaver = "    - {name: leaver, allow: [{may: [write-realm]}, {may: [administer], clusters: ['*']}]}\n"
	v := n.visit(a.Trusted(a.Issue("leaver")))
	const vhost = "amqp: {vhosts: [{name: /, cluster: main}]}\n"
	working := n.places
	names := strings.NewReplacer("{cluster}", "main", "{store}", "orders", "/amqp/move", "/amqp/move?queue=parked")
	for _, route := range routes {
		if !route.long {
			continue
		}
		root.Do("POST /realm/apply", object{"document": shop(1) + vhost + grants() + leaver})
		eventually(t, "the last request has ended", func() bool { return working() == 0 })
		body, rest := io.Pipe()
		method, path, _ := strings.Cut(names.Replace(route.pattern), " ")
		request := must(http.NewRequestWithContext(t.Context(), method, v.Origin+prefix+path, body))
		request.Header.Set("Content-Type", "application/json")
		request.Header.Set("Accept", linesType)
		answered := make(chan string, 1)
		go func() {
			answer := must(v.Open(request))
			text := must(io.ReadAll(answer.Body))
			_ = answer.Body.Close() // it is read
			answered <- string(text)
		}()
		must(rest.Write([]byte("{")))
		eventually(t, "the request has begun", func() bool { return working() == 1 })
		root.Do("POST /realm/apply", object{"document": shop(1) + vhost + grants()})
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
	testnet.Bubble(t, testOpeningTakesAWord)
}

func testOpeningTakesAWord(t *testing.T) {
	a := apitest.NewAuthority(t)
	root := start(t, 1, a.Secure)[0].visit(a.Trusted(a.Issue("root")))
	root.Do("POST /realm/apply", object{"document": shop(1) + grants()})
	root.Ask("POST /realm/apply", object{"document": shop(1)}).Refused(409, "WOULD_OPEN", "security")
	root.Ask("POST /realm/apply", object{"document": shop(1), "allow_delete": true}).Refused(409, "WOULD_OPEN", "security")
	root.Do("POST /realm/apply", object{"document": shop(1), "allow_open": true}).Has("revision", "2")
}

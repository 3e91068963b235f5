//go:build integration

package greedy

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

var polls = flag.Int("polls", 0, "receives that wait at one server, 10,000 at most; unless given, 200 of them, and no processor time is measured")

// TestWaitingPolls lets receives of the data API wait at one server, each on a connection of its own. It fails if they
// take more than 300 MiB, or if one of them does not get a message of its own afterwards. It prints the processor time.
func TestWaitingPolls(t *testing.T) {
	testtier.Long(t)
	f := harness.New(t, 1)
	n := f.Nodes[0]
	n.Program, n.ServesHTTP = *program, true
	f.StartAll()
	f.Apply(strings.NewReplacer("      - {name: main-2, server: s2}\n", "", "      - {name: main-3, server: s3}\n", "").Replace(definition))
	const body = `{"wait":"1m","lease":"1h"}`
	conns, before := make([]net.Conn, min(max(*polls, 200), 10_000)), n.Memory()
	for i := range conns {
		c, err := net.Dial("tcp", n.HTTP)
		if err == nil {
			defer func() { _ = c.Close() }() // the server may have closed it
			_, err = fmt.Fprintf(c, "POST /v1/endpoints/greedy/durables/everyone/receive HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\n"+
				"Content-Length: %d\r\n\r\n%s", n.HTTP, len(body), body)
		}
		if conns[i] = c; err != nil {
			t.Fatalf("connection %d: %v", i+1, err)
		}
	}
	if *polls > 0 {
		harness.Pause(5 * time.Second) // the server begins the last requests
		began, used := time.Now(), n.Processor()
		harness.Pause(*lasting)
		t.Logf("the server uses %.3f cores while they wait", (n.Processor()-used).Seconds()/time.Since(began).Seconds())
	}
	grown := n.Memory() - before
	if t.Logf("%d waiting receives take %d MiB, beside the %d MiB of the server", len(conns), grown>>20, before>>20); grown >= 300<<20 {
		t.Error("that is more than 300 MiB")
	}

	p, err := f.Client().Publisher(t.Context(), "greedy")
	if err != nil {
		t.Fatal(err)
	}
	for range conns {
		p.PublishAsync(t.Context(), &message.Message{})
	}
	ids := map[string]bool{}
	for i, c := range conns {
		answer, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatalf("receive %d: %v", i+1, err)
		}
		text, _ := io.ReadAll(answer.Body) // a part fails below
		_ = answer.Body.Close()
		id, _, found := strings.Cut(string(text), `,"stamp"`)
		if !found || ids[id] {
			t.Fatalf("receive %d: %s", i+1, text)
		}
		ids[id] = true
	}
}

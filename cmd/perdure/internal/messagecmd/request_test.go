//go:build integration

package messagecmd

import (
	"bytes"
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

//lint:ignore house commands connect through sockets
func TestRequest(t *testing.T) {
	servers := perduretest.Start(t, perduretest.Realm(`realm: shop
clusters:
  - name: main
    services: [{name: main-1, server: s1}]
    stores: [{name: prices, endpoint: {subjects: [prices.>]}, durables: [{name: work, type: shared}]}]
`))
	s, err := servers.Connect(t).Subscribe(t.Context(), "prices", client.Durable("work"))
	if err != nil {
		t.Fatal(err)
	}
	var replying sync.WaitGroup
	t.Cleanup(replying.Wait)
	replying.Go(func() {
		_ = s.Consume(t.Context(), func(ctx context.Context, d client.Delivery) error { // it ends with the test
			m, err := d.Message()
			if err == nil {
				_, err = d.Reply(ctx, &message.Message{Fields: m.Fields, Body: m.Body})
			}
			return err
		})
	})
	for args, want := range map[string]string{
		"prices pizza":                             "pizza\n",
		"prices  --field n:int64=2":                `{"n":2}` + "\n",
		"prices soup --publish-key a":              "soup\n",
		"--subject prices.eu tea -o json":          `{"fields":{"subject":"prices.eu"},"headers":{},"body":"tea"}` + "\n",
		"--subject prices.eu cake --publish-key b": "cake\n",
		"--subject prices.eu prices tea":           "give ENDPOINT and BODY, or --subject and BODY",
	} {
		var out bytes.Buffer
		cmd := RequestCommand(&cli.Program{Stdout: &out, Stderr: &out})
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		cmd.SetArgs(append(strings.Split(args, " "), "--connect", servers.Addresses(), "--timeout", "1m"))
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			out.WriteString(err.Error())
		}
		if !strings.HasPrefix(out.String(), want) {
			t.Errorf("%s: %q, want %q", args, &out, want)
		}
	}
}

//go:build integration

package messagecmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// browse prints what sub would print, and leaves the messages to the subscriber.
//
//lint:ignore house commands connect through sockets
func TestBrowse(t *testing.T) {
	servers := perduretest.Start(t)
	c := servers.Connect(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := c.Subscribe(ctx, "default", client.Durable("d"))
	if err != nil {
		t.Fatal(err)
	}
	p, err := c.Publisher(ctx, "default")
	if err != nil {
		t.Fatal(err)
	}
	for i := range 4 {
		m := new(message.Message).SetInt("n", int64(i%2))
		m.Body = fmt.Append(nil, "m", i)
		if _, err := p.Publish(ctx, m); err != nil {
			t.Fatal(err)
		}
	}
	run := func(args ...string) (string, error) {
		var out bytes.Buffer
		cmd := BrowseCommand(&cli.Program{Stdout: &out, Stderr: &out})
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		cmd.SetArgs(append(args, "--connect", servers.Addresses()))
		err := cmd.ExecuteContext(ctx)
		return out.String(), err
	}
	for _, tc := range []struct{ args, want string }{
		{"default", "m0 m1 m2 m3"},
		{"default --durable d --count 3", "m0 m1 m2"},
		{`default --match {"n":1} --from-time 1h`, "m1 m3"},
		{"default --from-id 3 --stale 5s", "m2 m3"},
		{"default --from-time 2100-01-01", ""},
	} {
		for _, format := range []string{"table", "json"} {
			text, err := run(append(strings.Fields(tc.args), "-o", format)...)
			if err != nil {
				t.Errorf("%s: %v", tc.args, err)
			}
			var got []string
			for line := range strings.Lines(text) {
				if format == "json" {
					var v MessageView
					if err := json.Unmarshal([]byte(line), &v); err != nil || v.ID == 0 || v.Body == nil {
						t.Fatalf("%s: %s: %v", tc.args, line, err)
					}
					got = append(got, *v.Body)
				} else {
					words := strings.Fields(line)
					got = append(got, words[len(words)-1])
				}
			}
			if strings.Join(got, " ") != tc.want {
				t.Errorf("%s -o %s: %s, want %s", tc.args, format, got, tc.want)
			}
		}
	}
	for _, bad := range []string{"--count -1", "--stale -1s", "--match {", "--from-id x", "--from-time yesterday"} {
		if _, err := run(append([]string{"default"}, strings.Fields(bad)...)...); err == nil || !strings.Contains(err.Error(), strings.Fields(bad)[0]) {
			t.Errorf("%s: %v", bad, err)
		}
	}
	d, err := s.Receive(ctx)
	if err != nil || string(d.Body()) != "m0" || d.DeliveryCount() != 0 {
		t.Errorf("the subscriber got %q, delivered %d times before, %v", d.Body(), d.DeliveryCount(), err)
	}
}

//go:build integration

package importer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/perduretest"
)

func TestValuesReturnToTheirIndependentMaps(t *testing.T) { testnet.Bubble(t, testValuesReturn) }

func testValuesReturn(t *testing.T) {
	ctx, c := t.Context(), perduretest.Start(t, perduretest.MemoryNetwork()).Connect(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	maps := map[string]*client.Map{}
	for _, name := range []string{"stock", "price"} {
		m, err := c.Map(ctx, "default", name)
		check(err)
		maps[name] = m
	}
	var lines strings.Builder
	line := func(key, body, durables string) {
		fmt.Fprintf(&lines, `{"store":"default","durables":[%s],"key":%q,"body":%q}`+"\n", durables, key, body)
	}
	line("tin", "7", `"stock"`)
	line("tin", "3300", `"price"`)
	line("tin", "an order", `"default"`)
	line("gold", "both", `"default","stock"`)
	line("lead", "1", `"weights"`)
	for i := range 3 { // these need batches of their own
		line(fmt.Sprint(i), strings.Repeat("x", 600_000), `"price"`)
	}
	to, err := Find(ctx, c, "", "default")
	check(err)
	i, err := New("export.jsonl", strings.NewReader(lines.String()), Options{})
	check(err)
	defer i.Close()
	report, err := i.Run(ctx, c, to)
	check(err)
	if report.Published != 8 || len(i.Warnings()) != 1 || !strings.Contains(i.Warnings()[0], `no durable "weights"`) {
		t.Errorf("%+v, with the warnings %q", report, i.Warnings())
	}
	for _, want := range [][3]string{{"stock", "tin", "7"}, {"price", "tin", "3300"}, {"stock", "gold", "both"}, {"price", "gold", ""}, {"price", "2", "xxxx"}} {
		e, err := maps[want[0]].Get(ctx, want[1])
		check(err)
		if got := fmt.Sprintf("%.4s", e.Value); got != want[2] {
			t.Errorf("key %s of map %s is %q, want %q", want[1], want[0], got, want[2])
		}
	}
	queue, err := c.Admin().Durable(ctx, "default", "default")
	check(err)
	if queue.Pending != 3 {
		t.Errorf("the queue has %d messages, want 3", queue.Pending)
	}
}

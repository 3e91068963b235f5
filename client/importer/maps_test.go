//go:build integration

package importer

import (
	"errors"
	"fmt"
	"path/filepath"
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
		fmt.Fprintf(&lines, `{"store":"default","durables":[%s],"key":%q,"fields":{},"headers":{},"body":%q}`+"\n", durables, key, body)
	}
	line("tin", "7", `"stock"`)
	line("tin", "3300", `"price"`)
	line("tin", "an order", `"default"`)
	line("gold", "both", `"default","stock"`)
	lines.WriteString(`{"store":"default","durables":["weights"],"maps":["weights"],"key":"lead","fields":{},"headers":{},"body":"1"}` + "\n")
	for i := range 3 { // these need batches of their own
		line(fmt.Sprint(i), strings.Repeat("x", 600_000), `"price"`)
	}
	to, err := Find(ctx, c, "", "default")
	check(err)
	options := Options{Session: filepath.Join(t.TempDir(), "session")}
	run := func(text string) (*Report, error) {
		i, err := New("export.jsonl", strings.NewReader(text), options)
		check(err)
		defer i.Close()
		return i.Run(ctx, c, to)
	}
	first, err := run(lines.String() + "a bad line\n")
	if err == nil || !first.Resumable {
		t.Fatalf("%+v, %v", first, err)
	}
	_, err = maps["stock"].Put(ctx, "tin", []byte("8")) // the next run must not replace this
	check(err)
	second, err := run(lines.String())
	check(err)
	if first.Published+second.Published != 8 || second.Skipped != first.Published {
		t.Errorf("the runs report %+v and %+v", first, second)
	}
	maps["weights"], err = c.Map(ctx, "default", "weights", client.MustExist())
	check(err)
	for _, want := range [][3]string{
		{"weights", "lead", "1"}, {"stock", "tin", "8"}, {"price", "tin", "3300"}, {"stock", "gold", "both"}, {"price", "gold", ""}, {"price", "2", "xxxx"},
	} {
		e, err := maps[want[0]].Get(ctx, want[1])
		check(err)
		if got := fmt.Sprintf("%.4s", e.Value); got != want[2] {
			t.Errorf("key %s of map %s is %q, want %q", want[1], want[0], got, want[2])
		}
	}
	queue, err := c.Admin().Durable(ctx, "default", "default")
	check(err)
	if queue.Pending != 2 {
		t.Errorf("the queue has %d messages, want 2", queue.Pending)
	}
}

func TestImportKeepsNewerValues(t *testing.T) { testnet.Bubble(t, testImportKeepsNewerValues) }

func testImportKeepsNewerValues(t *testing.T) {
	ctx, c := t.Context(), perduretest.Start(t, perduretest.MemoryNetwork()).Connect(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	to, err := Find(ctx, c, "", "default")
	check(err)
	stock, err := c.Map(ctx, "default", "stock")
	check(err)
	run := func(o Options) error {
		const lines = `{"store":"default","durables":["stock"],"maps":["stock"],"key":"tin","fields":{"unit":"t"},"headers":{},"body":"7"}
{"store":"default","durables":["stock"],"maps":["stock"],"key":"lead","fields":{},"headers":{},"body":"1"}
`
		i, err := New("export.jsonl", strings.NewReader(lines), o)
		check(err)
		defer i.Close()
		_, err = i.Run(ctx, c, to)
		return err
	}
	want := func(key, value string) {
		t.Helper()
		e, err := stock.Get(ctx, key)
		check(err)
		if string(e.Value) != value {
			t.Errorf("%s is %q, want %q", key, e.Value, value)
		}
	}
	check(run(Options{}))
	check(stock.Delete(ctx, "lead"))
	check(run(Options{})) // an equal value is no conflict
	want("lead", "1")

	_, err = stock.Put(ctx, "tin", []byte("8"))
	check(err)
	wrong, ok := errors.AsType[*Error](run(Options{}))
	if !ok || !wrong.Overwrites || !strings.Contains(wrong.Message, `"tin"`) {
		t.Errorf("the import of an older value ends with %v", wrong)
	}
	want("tin", "8")
	check(run(Options{Overwrite: true}))
	want("tin", "7")
}

func TestDryRunWarnsOfAMissingMap(t *testing.T) { testnet.Bubble(t, testDryRunWarnsOfAMissingMap) }

func testDryRunWarnsOfAMissingMap(t *testing.T) {
	ctx, c := t.Context(), perduretest.Start(t, perduretest.MemoryNetwork()).Connect(t)
	const lines = `{"store":"s","durables":["marked"],"maps":["marked"],"key":"tin","fields":{},"headers":{},"body":"7"}
{"store":"s","durables":["unmarked"],"key":"tin","fields":{},"headers":{},"body":"8"}
`
	to, err := Find(ctx, c, "", "default")
	if err != nil {
		t.Fatal(err)
	}
	i, err := New("export.jsonl", strings.NewReader(lines), Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer i.Close()
	s, err := i.Check(ctx, to)
	if err != nil || s.Messages != 2 || string(s.First.Body) != "7" || len(i.Warnings()) != 1 || !strings.Contains(i.Warnings()[0], `"unmarked"`) {
		t.Errorf("%+v, %v, with the warnings %q", s, err, i.Warnings())
	}
}

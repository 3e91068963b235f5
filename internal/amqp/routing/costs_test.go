package routing

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
)

func liveBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestBindingsTakeAboutWhatTheyCount(t *testing.T) {
	var fields []wire.Field
	for i := range 40 {
		fields = append(fields, wire.Field{Name: fmt.Sprint(i), Value: wire.Value{Kind: 'b', Raw: "\x01"}})
	}
	for _, row := range []struct {
		kind, key string
		args      wire.Table
	}{
		{Topic, "%d" + strings.Repeat(".a", 124), ""}, {Topic, "tenant.%d.site.*.device.*.alarm.#", ""},
		{Direct, "%d", ""}, {Headers, "%d", wire.NewTable(fields...)},
	} {
		var r Router
		r.Declare("x", row.kind, "")
		before, counted := liveBytes(), int64(0)
		for i := range 3000 {
			b := Binding{Source: "x", Key: fmt.Sprintf(row.key, i), Args: row.args, Target: Target{Name: "q"}}
			r.Bind(b)
			counted += b.Bytes()
		}
		if taken := liveBytes() - before; taken > counted*5/4 {
			t.Errorf("%s %.20s: the bindings take %d bytes, and count %d", row.kind, row.key, taken, counted)
		}
		runtime.KeepAlive(&r)
	}
}

func TestUnbindLeavesNoNodes(t *testing.T) {
	var r Router
	r.Declare("x", Topic, "")
	r.Bind(Binding{Source: "x", Key: "a.b.c.d"})
	for _, key := range []string{"a", "a.x", "a.b.cc", "a.b.c.d.e"} {
		r.Bind(Binding{Source: "x", Key: key})
		r.Unbind(Binding{Source: "x", Key: key})
		r.Unbind(Binding{Source: "x", Key: key}) // as for a queue that is gone
		if only := r.exchanges["x"].patterns.next["a"]; only.path != "a.b.c.d." || only.next != nil {
			t.Errorf("after %s, the node is %+v", key, only)
		}
	}
}

func TestBudgetCoversAllExchangesOfARoute(t *testing.T) {
	keys := make([]string, 2000)
	for i := range keys {
		keys[i] = fmt.Sprint(i)
	}
	for _, kind := range []string{Direct, Topic} {
		var r Router
		for i := range 1000 {
			r.Declare(fmt.Sprint(i), kind, "")
			r.Bind(Binding{Source: fmt.Sprint(i), Key: "0", Target: Target{fmt.Sprint(i + 1), true}})
			r.Bind(Binding{Source: fmt.Sprint(i), Key: "0", Target: Target{Name: "q"}})
		}
		var few, many Budget
		if got := r.Route(&few, "0", keys[:10], ""); len(got) != 1 || few.Exceeded() {
			t.Errorf("%s, few keys: %v after %+v", kind, got, few)
		}
		if got := r.Route(&many, "0", keys, ""); got != nil || !many.Exceeded() {
			t.Errorf("%s, many keys: %v after %+v", kind, got, many)
		}
	}
}

package routing

import (
	"fmt"
	"testing"
)

func BenchmarkRoute(b *testing.B) {
	for kind, pattern := range map[string]string{Direct: "tenant.%d.site.a.alarm.fire", Topic: "tenant.%d.site.*.alarm.#"} {
		b.Run(kind, func(b *testing.B) {
			var r Router
			r.Declare("x", kind, "")
			for i := range 1000 {
				r.Bind(Binding{Source: "x", Key: fmt.Sprintf(pattern, i), Target: Target{Name: fmt.Sprint(i)}})
			}
			b.ReportAllocs()
			for b.Loop() {
				r.Route(nil, "x", []string{"tenant.7.site.a.alarm.fire"}, "")
			}
		})
	}
}

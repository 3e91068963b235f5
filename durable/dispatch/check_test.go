package dispatch

import "fmt"

// all returns the spans of r.
func (r *runs) all() []span {
	var out []span
	for _, k := range r.chunks {
		out = append(out, k.spans[:k.n]...)
	}
	return out
}

// check is Check for tests in which no subscriber claims messages. Only acknowledged and failed ids then lie above the cursor.
func (d *Dispatcher) check() error {
	for _, s := range append(d.claims.all(), d.free.all()...) {
		if s.state != settling && s.state != parked && s.last >= d.lanes[0].cursor {
			return fmt.Errorf("%+v is above the cursor %d", s, d.lanes[0].cursor)
		}
	}
	return d.Check()
}

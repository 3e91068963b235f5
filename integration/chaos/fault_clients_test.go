package chaos

import "time"

// killClient ends an actor without a word to the servers.
var killClient = fault{name: "kill-client", kind: ofClients, do: func(u *turn) error {
	l := u.cast.anyLife(u.rng, "")
	u.say("%s", l.name)
	defer u.docket.excuse(cutOff, l.name, time.Now())()
	l.end()
	l.wire.cut()
	return nil
}}

// closeClient interrupts an actor, which then closes its client.
var closeClient = fault{name: "close-client", kind: ofClients, do: func(u *turn) error {
	l := u.cast.anyLife(u.rng, "")
	u.say("%s", l.name)
	defer u.docket.excuse(cutOff, l.name, time.Now())()
	l.end()
	return nil
}}

// freezeClient stalls the connections of an actor, often for longer than client_timeout.
var freezeClient = fault{name: "freeze-client", kind: ofClients, do: func(u *turn) error {
	l, length := u.cast.anyLife(u.rng, ""), time.Duration(u.rng.Int64N(int64(8*time.Second)))
	u.say("%s for %v", l.name, length.Round(time.Millisecond))
	end, open := u.docket.excuse(cutOff, l.name, time.Now()), l.wire.gate.Shut()
	time.AfterFunc(length, func() {
		open()
		end()
	})
	return nil
}}

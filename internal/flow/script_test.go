package flow

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/scripttest"
)

func TestScripts(t *testing.T) {
	scripttest.Run(t, func() func(*scripttest.Command) {
		var credit Credit
		return func(c *scripttest.Command) { run(&credit, c) }
	})
}

// run carries out a command. Each message has 10 bytes, and each stream 1,000.
func run(credit *Credit, c *scripttest.Command) {
	n, has := int(c.Num(0)), func(word string) bool { return slices.Contains(c.Args, word) }
	switch c.Verb {
	case "open": // prefetch
		credit.Open(Terms{Prefetch: n, Bytes: 1000, Paces: has("paces"), Idle: credit.BeginsIdle(), Resumed: has("resumed")})
	case "end": // what the program keeps
		credit.End(n)
	case "receive":
		credit.Received(n, 10*uint64(n))
	case "settle":
		for range n {
			credit.Settled(10)
		}
	case "settle-carried":
		for range n {
			credit.SettledCarried()
		}
	case "choose":
		c.Printf("waits for token %d", credit.Choose(n))
	case "halt":
		credit.Halt()
	case "stall":
		credit.Stall()
	case "resume":
		credit.Resume()
	case "ask":
		c.Printf("from token %d on; asks: %t", credit.BeginAsking(), credit.Ask())
	case "leave": // a caller that has asked, with its token
		c.Printf("found none: %t", credit.FoundNone(uint64(n)))
		credit.EndAsking()
	case "workers":
		c.Printf("paced: %t", credit.AddWorkers(n, 0, false))
	case "pace": // milliseconds for a message
		credit.NotePace(time.Duration(n) * time.Millisecond)
	case "receive-alone":
		credit.EndPacing()
	case "answer": // token
		credit.Answered(uint64(n), has("none"))
		c.Printf("confirmed: %t, excess %d", credit.Confirmed(uint64(n)), credit.Excess())
	case "show":
		c.Printf("limit %d, holds %d, urgent: %t, exhausted: %t", credit.Limit(), credit.Holds(), credit.Urgent(), credit.Exhausted())
	case "flush", "flush-withheld":
		steer, grant := credit.Flush(c.Verb != "flush")
		if steer.Token != 0 {
			c.Printf("steer %+v", steer)
		}
		if grant != (Grant{}) {
			c.Printf("grant %+v", grant)
		}
	default:
		c.Check(errors.New("no such command"))
	}
}

package harness

import (
	"encoding/json"
	"fmt"
	"strconv"
	"testing"
)

// Capped is a fleet in which each server has little bandwidth.
//
// Servers on one machine share its processors, so a further server adds nothing. A cap gives each server a resource
// of its own. Each server is in a network namespace with one cable to a bridge. All its traffic with clients and servers
// crosses that cable, and the kernel limits each direction. For example, a leader with 4 Mbit/s can send
// 2 Mbit/s to each of two followers, and receive 4 Mbit/s meanwhile.
type Capped struct {
	*Fleet
	// Clients is the namespace of the bridge. A client passes the caps only if it has the option Clients.Here.
	Clients *Region
}

// cable is the device of a server. Its other end, at the bridge, has the name of the server.
const cable = "cable"

// NewCapped prepares size servers, and starts none. The first three are the core servers.
// The test is skipped if this process may not create network namespaces.
func NewCapped(t testing.TB, size, bitsPerSecond int) *Capped {
	t.Helper()
	const core, region = 3, "capped" // all servers announce the same region
	middle, _ := newRegion(t, "middle")
	middle.mustRun(t, "ip", "link", "add", "between", "type", "bridge")
	middle.mustRun(t, "ip", "address", "add", "10.77.0.254/24", "dev", "between")
	middle.mustRun(t, "ip", "link", "set", "between", "up")
	limit := func(r *Region, device string) {
		// The burst is a few packets. The queue is long, so that the cap delays packets instead of dropping them.
		r.mustRun(t, "tc", "qdisc", "add", "dev", device, "root", "tbf", "rate", fmt.Sprint(bitsPerSecond, "bit"), "burst", "8k", "limit", "1m")
	}
	regions := make([]*Region, size)
	for i := range regions {
		r, thread := newRegion(t, region)
		server, address := fmt.Sprint("s", i+1), fmt.Sprint("10.77.0.", i+1)
		r.inside, r.outside = address, address
		middle.mustRun(t, "ip", "link", "add", server, "type", "veth", "peer", "name", cable, "netns", strconv.Itoa(thread))
		middle.mustRun(t, "ip", "link", "set", server, "master", "between", "up")
		r.mustRun(t, "ip", "address", "add", address+"/24", "dev", cable)
		r.mustRun(t, "ip", "link", "set", cable, "up")
		r.mustRun(t, "ip", "link", "set", "lo", "up")
		limit(r, cable)
		limit(middle, server)
		regions[i] = r
	}
	f := newFleet(t, core, regions)
	for i := core; i < size; i++ {
		f.Add(fmt.Sprint("s", i+1))
	}
	return &Capped{Fleet: f, Clients: middle}
}

// Sent returns how many bytes a server has sent through its cap, with the headers of the packets.
func (c *Capped) Sent(n *Node) int64 {
	c.t.Helper()
	output := n.Region.mustRun(c.t, "tc", "-statistics", "-json", "qdisc", "show", "dev", cable)
	var queues []struct{ Bytes int64 }
	if err := json.Unmarshal(output, &queues); err != nil || len(queues) != 1 {
		c.t.Fatalf("the cap of %s: tc printed %q, want one queue as JSON: %v", n.Name, output, err)
	}
	return queues[0].Bytes
}

// mustRun is like Run, but an error ends the test.
func (r *Region) mustRun(t testing.TB, program string, args ...string) []byte {
	t.Helper()
	output, err := r.Run(program, args...)
	if err != nil {
		t.Fatalf("region %s: %s %v: %v: %s", r.Name, program, args, err, output)
	}
	return output
}

package devcmd

import (
	"testing"
	"time"
)

// A restarted server counts as its own successor only after the restart. Earlier reports of other
// servers about it do not hide a later leader.
func TestRestartedServerAsSuccessor(t *testing.T) {
	t.Parallel()
	say := func(server string, term uint64) reported {
		return reported{leaders: map[string]leadership{"main": {server, term}}}
	}
	begin := func() *leaderWatch {
		return &leaderWatch{server: "s3", process: 7, began: time.Now(), clusters: say("s3", 2).leaders, found: map[string]Succession{}}
	}
	h := begin()
	if h.note(say("s3", 3)) || h.note(say("", 4)) || h.note(say("s1", 2)) {
		t.Errorf("found %v", h.result())
	}
	if !h.note(say("s1", 3)) || h.result()[0].Server != "s1" {
		t.Errorf("found %v", h.result())
	}
	// Another server reports the new term of s3 before s3 itself answers.
	h = begin()
	h.note(say("s3", 4))
	h.ended = true
	if !h.note(say("s3", 4)) || h.result()[0].Server != "s3" {
		t.Errorf("found %v", h.result())
	}
	// Before the restart, s3 led in a later term than it had reported first.
	h = begin()
	own := say("s3", 3)
	own.processes = map[string]uint64{"s3": 7}
	h.note(own)
	h.ended = true
	if h.note(say("s3", 3)) || !h.note(say("s3", 4)) || h.result()[0].Server != "s3" {
		t.Errorf("found %v", h.result())
	}
	// s3 has restarted and leads before the answer to the request arrives.
	h = begin()
	before, after := say("s3", 3), say("s3", 4)
	before.processes, after.processes = map[string]uint64{"s3": 7}, map[string]uint64{"s3": 8}
	if h.note(before) || !h.note(after) || h.result()[0].Server != "s3" {
		t.Errorf("found %v", h.result())
	}
}

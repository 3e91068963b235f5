package cluster

import (
	"bytes"
	"errors"
	"testing"
)

// lent returns a proposal in memory that has front bytes before the body. The memory is
// overwritten as soon as it is released.
func lent(front, size, n int, released *int) Proposal {
	memory := make([]byte, front+size)
	body := memory[front:]
	for i := range body {
		body[i] = byte(n)
	}
	return Proposal{
		Command: []byte{byte(n)}, Body: body, Memory: memory,
		Release: func() {
			*released++
			for i := range memory {
				memory[i] = 0xee
			}
		},
	}
}

// logged returns the commands in the log, in order.
func logged(t *testing.T, p *puppet) (all [][]byte) {
	t.Helper()
	end, err := p.log.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	entries, err := p.log.Entries(1, end+1, 1<<40)
	if err != nil {
		t.Fatal(err)
	}
	var o opened
	for _, e := range entries {
		if len(e.GetData()) == 0 {
			continue
		}
		if err := errors.Join(CheckEntry(e.GetData()), o.open(e.GetData())); err != nil {
			t.Fatal(err)
		}
		for _, c := range o.commands {
			all = append(all, bytes.Clone(c))
		}
	}
	return all
}

// TestMemoryOfProposalsMayChangeOnceReleased proposes bodies in memory with and without
// room before them. Some are alone in their entry, others share one.
func TestMemoryOfProposalsMayChangeOnceReleased(t *testing.T) {
	p := newPuppet(t, 1)
	p.lead()
	released, n := 0, 0
	for _, sizes := range [][]int{{60 << 10}, {10, 20, 30}, {60 << 10, 60 << 10, 5}, {1}, {300 << 10, 60 << 10}} {
		for _, front := range []int{0, EntryFront, EntryFront + 1, 200} {
			for _, size := range sizes {
				n++
				p.Propose(lent(front, size, n, &released))
			}
			p.advance(0)
			if released != n {
				t.Fatalf("memory of %d proposals is released, %d were sealed", released, n)
			}
			p.store()
		}
	}
	all := logged(t, p)
	if len(all) != n {
		t.Fatalf("%d commands are in the log, want %d", len(all), n)
	}
	for i, c := range all {
		if want := bytes.Repeat([]byte{byte(i + 1)}, len(c)); !bytes.Equal(c, want) {
			t.Fatalf("command %d of %d bytes is not what was proposed", i+1, len(c))
		}
	}
}

// TestEntryIsMadeAroundItsBody checks that a body which fills an entry is not copied if
// its memory has room before it.
func TestEntryIsMadeAroundItsBody(t *testing.T) {
	for front, inPlace := range map[int]bool{EntryFront: false, EntryFront + 1: true} {
		p := newPuppet(t, 1)
		p.lead()
		var released int
		q := lent(front, 60<<10, 1, &released)
		memory, freed := q.Memory, q.Release
		q.Release = func() {
			if made := memory[front-1] == 1; made != inPlace {
				t.Errorf("front of %d bytes: made in place %v, want %v", front, made, inPlace)
			}
			freed()
		}
		p.Propose(q)
		p.advance(0)
		if released != 1 {
			t.Errorf("front of %d bytes: released %d times", front, released)
		}
	}
}

// piggyback is a machine that adds a command to each entry.
type piggyback struct{ *blank }

func (piggyback) Commands(dst [][]byte, proposed bool, _ Now) [][]byte {
	if proposed {
		return append(dst, []byte("ack"))
	}
	return dst
}

// The commands of the machine go before the body too, if they fit.
func TestEntryWithOwnCommandsIsMadeAroundItsBody(t *testing.T) {
	const needed = EntryFront + 1 + commandHeader + len("ack")
	for _, front := range []int{needed - 1, needed} {
		p := newPuppet(t, 1)
		p.lead()
		p.leading = piggyback{new(blank)}
		var released int
		p.Propose(lent(front, 60<<10, 1, &released))
		p.advance(0)
		if copied := cap(p.held.buf) >= 60<<10; copied != (front < needed) || released != 1 {
			t.Errorf("front of %d bytes: copied %v, released %d times", front, copied, released)
		}
		p.store()
		if all := logged(t, p); len(all) != 2 || string(all[0]) != "ack" || !bytes.Equal(all[1], bytes.Repeat([]byte{1}, 60<<10+1)) {
			t.Errorf("front of %d bytes: the log has %.8q", front, all)
		}
	}
}

// A replica that has nothing to do does not keep the entry it applied last.
func TestAppliedEntriesAreLetGo(t *testing.T) {
	p := newPuppet(t, 1)
	p.lead()
	p.Propose(Proposal{Command: make([]byte, 1000)})
	p.Propose(Proposal{Command: make([]byte, 1000)})
	p.advance(0)
	p.store()
	commands := p.open.commands[:cap(p.open.commands)]
	if len(commands) < 2 {
		t.Fatalf("%d commands were applied, want 2", len(commands))
	}
	for i, c := range commands {
		if c != nil {
			t.Errorf("command %d of the last entry is kept: %d bytes", i, len(c))
		}
	}
}

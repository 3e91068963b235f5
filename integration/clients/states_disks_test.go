//go:build clients && linux

package clients

import (
	"fmt"
	"time"

	"github.com/perdure/perdure/integration/faulty"
	"github.com/perdure/perdure/integration/harness"
)

// In these rows, all disks are equally bad. No server is better than another, so each must keep its clients.

const (
	// slowSync is three election timeouts.
	slowSync = 1500 * time.Millisecond
	// badDisksTime outlasts the patience of a server with its disk.
	badDisksTime = 11 * time.Second
)

// badDiskStates returns the rows for each number of servers, and for each durability. Only servers in this process play them.
func badDiskStates() (rows []state) {
	for _, alone := range []bool{true, false} {
		for _, async := range []bool{true, false} {
			for name, trouble := range map[string]func(*diskTrouble, bool){"are slow": (*diskTrouble).delay, "pause": (*diskTrouble).pause} {
				rows = append(rows, state{
					name: fmt.Sprintf("all disks %s, alone=%v async=%v", name, alone, async), hangs: true, alone: alone, async: async, keeps: true,
					begin: func(s *scene) { s.troubleDisks(trouble, true) },
					end: func(s *scene) {
						harness.Pause(badDisksTime)
						s.troubleDisks(trouble, false)
					},
				})
			}
		}
	}
	return rows
}

func (d *diskTrouble) delay(on bool) { d.slow.Store(on) }

func (d *diskTrouble) pause(on bool) {
	what := faulty.HangNothing
	if on {
		what = faulty.HangWrites
	}
	d.hang.Store(int32(what))
}

func (s *scene) troubleDisks(trouble func(*diskTrouble, bool), on bool) {
	w := s.world.(*virtualWorld)
	for i := range w.trouble {
		trouble(&w.trouble[i], on)
	}
}

// checkConnections expects that no worker has had to connect again. A request over HTTP may reach its timeout.
func (s *scene) checkConnections() {
	for _, p := range s.pipelines {
		err := p.lastError.Load()
		if err != nil && !p.polls && p.name != managementAPI {
			s.t.Errorf("%s had to connect again: %v", p.name, err)
		}
	}
}

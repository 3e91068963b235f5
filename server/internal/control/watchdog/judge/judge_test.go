package judge

import (
	"slices"
	"testing"
)

const patientLooks = int(NetworkPatience / LookEvery)

var three = []uint64{1, 2, 3}

func TestCauses(t *testing.T) {
	alone, two, all := Reached{1: true}, Reached{1: true, 2: true}, Reached{1: true, 2: true, 3: true}
	for name, c := range map[string]struct {
		sight     Sight
		up        Reached
		want      Cause
		witnesses []uint64
	}{
		"healthy":                      {Sight{Voters: three, Leader: 3}, all, None, nil},
		"an endless election":          {Sight{Voters: three}, all, None, nil},
		"an election without a server": {Sight{Voters: three, Leader: 3}, two, None, []uint64{1, 2}},
		"a follower is down":           {Sight{Voters: three, Leader: 2}, two, None, nil},
		"alone":                        {Sight{Voters: three, Leader: 3}, alone, CutOff, []uint64{1}},
		"half of four":                 {Sight{Voters: []uint64{1, 2, 3, 4}}, two, CutOff, []uint64{1, 2}},
		"the leader is away":           {Sight{Voters: three, Reported: 3}, two, LeaderAway, []uint64{1, 2}},
		"an outsider at the leader":    {Sight{Voters: []uint64{2, 3, 4}, Reported: 2}, two, None, []uint64{2}},
		"the members change":           {Sight{Voters: []uint64{4, 5, 6}, Leaving: three}, two, None, []uint64{1, 2}},
		"a slow disk":                  {Sight{Voters: three, Hung: DiskPatience - 1, Outdone: true}, all, None, nil},
		"a hung leader":                {Sight{Voters: three, Leader: 1, Hung: DiskPatience, Outdone: true}, all, HungDisk, nil},
		"no server is better":          {Sight{Voters: three, Leader: 1, Hung: DiskPatience}, all, None, nil},
		"hung and alone":               {Sight{Voters: three, Hung: DiskPatience}, alone, HungDisk, []uint64{1}},
	} {
		var j Judge
		for look := range 3 * patientLooks {
			want := Finding{c.want, c.want == HungDisk || c.want != None && look >= patientLooks}
			if c.want == HungDisk && !c.sight.Outdone && look < patientLooks {
				want = Finding{CutOff, false}
			}
			if got := j.Look([]Sight{c.sight}, c.up, true)[0]; got != want {
				t.Fatalf("%s, look %d: %+v, want %+v", name, look, got, want)
			}
		}
		if got := c.sight.Witnesses(c.up); !slices.Equal(got, c.witnesses) {
			t.Errorf("%s: the witnesses are %v", name, got)
		}
	}
}

func TestOnlyCountedLooksInARowMakeUnfit(t *testing.T) {
	var j Judge
	sights := []Sight{{Cluster: 1, Voters: three}, {Cluster: 2, Voters: []uint64{1}}}
	for range 3 {
		for look := range patientLooks + 1 {
			j.Look(sights, Reached{1: true}, false)
			if f := j.Look(sights, Reached{1: true}, true); f[0].Unfit != (look == patientLooks) || !f[0].Warns() || f[1].Warns() {
				t.Fatalf("look %d: %+v", look, f)
			}
		}
		if f := j.Look(sights, Reached{1: true, 2: true}, false); f[0].Warns() {
			t.Fatalf("with a majority: %+v", f)
		}
	}
}

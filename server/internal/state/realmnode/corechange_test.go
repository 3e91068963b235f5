package realmnode

import "testing"

// A replica of the realm group is given up only if the leader says so, and deleted only if no
// voter may still need it.
func TestRetired(t *testing.T) {
	answer := func(replica uint64, last uint64, voters, replicas []uint64) hello {
		return hello{member: member{Replica: replica, Last: last, Voters: voters, Replicas: replicas}}
	}
	old, next := []uint64{1, 2, 3}, []uint64{2, 3, 4}
	for name, tt := range map[string]struct {
		answers           map[string]hello
		excluded, retired bool
	}{
		"all have the next voters":   {map[string]hello{"s2": answer(2, 9, next, next), "s3": answer(3, 9, next, nil), "s4": answer(4, 9, next, nil)}, true, true},
		"one is late":                {map[string]hello{"s2": answer(2, 9, next, next), "s3": answer(3, 8, old, nil), "s4": answer(4, 9, next, nil)}, true, false},
		"one is silent":              {map[string]hello{"s2": answer(2, 9, next, next), "s4": answer(4, 9, next, nil)}, true, false},
		"there is no leader":         {map[string]hello{"s2": answer(2, 9, next, nil), "s3": answer(3, 9, next, nil), "s4": answer(4, 9, next, nil)}, false, false},
		"it is a learner":            {map[string]hello{"s2": answer(2, 9, next, []uint64{1, 2, 3, 4}), "s3": answer(3, 9, next, nil), "s4": answer(4, 9, next, nil)}, false, false},
		"an earlier leader is alone": {map[string]hello{"s2": answer(2, 9, old, old), "s3": answer(3, 7, next, next)}, false, false},
		"nobody answers":             {nil, false, false},
	} {
		if got := excluded(1, tt.answers); got != tt.excluded {
			t.Errorf("%s: excluded %v", name, got)
		}
		if got := retired(1, tt.answers); got != tt.retired {
			t.Errorf("%s: retired %v", name, got)
		}
	}
}

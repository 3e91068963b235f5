package dispatch

import "testing"

// The table refuses further workers while it is full, and is empty again when all have been silent.
func TestWorkersAreBounded(t *testing.T) {
	var all Workers
	call := func(id uint64, user string, now int64) *Worker {
		w := all.Hear(&Caller{ID: id, User: user}, now, now)
		w.Wait()
		w.Answer(false)
		return w
	}
	if call(1, "ada", 0) == call(1, "bob", 0) {
		t.Error("two users share a worker")
	}
	for id := range uint64(MaxWorkers + 10) {
		call(id, "", int64(id)*1e5)
	}
	if all.Count() != MaxWorkers || len(all.recent) != MaxWorkers || call(1, "ada", 4e9) == nil {
		t.Fatalf("%d workers count, and %d linger", all.Count(), len(all.recent))
	}
	sweeps := 0
	for ; all.Deadline() != 0; sweeps++ {
		all.Sweep(all.Deadline())
	}
	if all.Count() != 0 || len(all.byKey)+len(all.recent) != 0 || sweeps > 5 {
		t.Errorf("after %d sweeps, %d workers count, and the table has %d", sweeps, all.Count(), len(all.byKey))
	}
}

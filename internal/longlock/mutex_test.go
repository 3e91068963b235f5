package longlock

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// With a sync.Mutex, this test would hang.
func TestTimePassesWhileOthersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		var all sync.WaitGroup
		var order []int
		began := time.Now()
		for i := range 4 {
			all.Go(func() {
				m.Lock()
				defer m.Unlock()
				time.Sleep(time.Hour)
				order = append(order, i)
			})
			synctest.Wait()
		}
		if m.TryLock() {
			t.Error("TryLock takes a lock that is held")
		}
		all.Wait()
		if took := time.Since(began); took != 4*time.Hour || !slices.Equal(order, []int{0, 1, 2, 3}) {
			t.Errorf("the holders were %v, and took %v", order, took)
		}
		if !m.TryLock() || m.TryLock() {
			t.Error("TryLock must take a free lock once")
		}
	})
}

func TestUnlockOfAFreeLockPanics(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	new(Mutex).Unlock()
}

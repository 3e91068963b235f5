package process

import (
	"sync"
	"testing"
)

func TestSpawnWhileJoining(t *testing.T) {
	var pr Process
	var loop sync.WaitGroup
	defer pr.JoinSpawned()
	defer loop.Wait()
	for range 2000 {
		ended := false
		pr.Spawn(func() { ended = true })
		loop.Go(func() { pr.Spawn(func() {}) })
		pr.JoinSpawned()
		if !ended {
			t.Fatal("JoinSpawned has not waited for an earlier goroutine")
		}
	}
}

package longlock

import "sync"

// Mutex is a lock that goroutines get in the order in which they ask. The zero value is unlocked.
type Mutex struct {
	mu struct {
		sync.Mutex
		next, served uint64 // tickets; the holder has the one that is served
		moved        sync.Cond
	}
}

// Lock waits for the lock, and takes it.
func (m *Mutex) Lock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.moved.L == nil {
		m.mu.moved.L = &m.mu
	}
	ticket := m.mu.next
	for m.mu.next++; ticket != m.mu.served; {
		m.mu.moved.Wait()
	}
}

// TryLock takes the lock if it is free, and reports whether it did.
func (m *Mutex) TryLock() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.next != m.mu.served {
		return false
	}
	m.mu.next++
	return true
}

// Unlock frees the lock. It panics if the lock is free.
func (m *Mutex) Unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.next == m.mu.served {
		panic("longlock: Unlock of a free lock")
	}
	m.mu.served++
	m.mu.moved.Broadcast()
}

package store

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/perdure/perdure/message"
)

// disk is where pages are saved.
type disk map[string][]byte

// save writes the changed pages of m.
func (d disk) save(t testing.TB, m *Machine) {
	t.Helper()
	seen := make(map[string]bool)
	m.Changed(func(key, value []byte) {
		if seen[string(key)] {
			t.Fatalf("page %x is yielded twice", key)
		}
		seen[string(key)] = true
		if value == nil {
			delete(d, string(key))
		} else {
			d[string(key)] = slices.Clone(value)
		}
	})
}

// hash is what the hash of the saved state must be, computed from nothing.
func (d disk) hash() (sum uint64) {
	for k, v := range d {
		sum += xxhash.Sum64(append([]byte(k), v...))
	}
	return sum
}

// load returns a machine made from the saved pages. It loads them in random order,
// which must not matter.
func (d disk) load(t testing.TB, applied uint64) *Machine {
	t.Helper()
	m := New()
	for k, v := range d {
		if err := m.LoadPage([]byte(k), v); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Loaded(applied); err != nil {
		t.Fatal(err)
	}
	if _, timed := t.(*testing.B); !timed && applied%4 == 0 { // often enough to meet each kind of page
		d.compareOutline(t, m)
	}
	return m
}

// newBatch returns an encoded batch of messages whose field k is each of keys.
func newBatch(t testing.TB, tag int, keys ...string) []byte {
	t.Helper()
	var b message.Builder
	for _, k := range keys {
		m := &message.Message{Body: fmt.Appendf(nil, "body %d %s", tag, k)}
		if k != "" {
			m.SetString("k", k)
		}
		if err := b.Add(m); err != nil {
			t.Fatal(err)
		}
	}
	return b.AppendTo(nil, message.Options{})
}

// plainBatch returns a batch of n messages without fields.
func plainBatch(t testing.TB, tag, n int) []byte {
	t.Helper()
	return newBatch(t, tag, slices.Repeat([]string{""}, n)...)
}

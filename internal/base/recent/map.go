// Package recent remembers values for a short time.
package recent

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// Map is a map whose entries expire. Its memory is in proportion to the entries of two lifetimes. It is safe for
// concurrent use.
type Map[K comparable, V any] struct {
	lifetime time.Duration
	now      func() time.Time

	mu        sync.Mutex
	entries   map[K]entry[V]
	nextSweep time.Time
}

type entry[V any] struct {
	value   V
	expires time.Time
}

// NewMap returns a Map whose entries last for lifetime, by the clock now.
func NewMap[K comparable, V any](lifetime time.Duration, now func() time.Time) *Map[K, V] {
	return &Map[K, V]{lifetime: lifetime, now: now, entries: make(map[K]entry[V])}
}

// Put sets the value of a key, and begins its lifetime anew.
func (m *Map[K, V]) Put(key K, value V) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	if now.After(m.nextSweep) {
		m.sweep(now)
	}
	m.entries[key] = entry[V]{value, now.Add(m.lifetime)}
}

// Get returns the value of a key, or the zero value.
func (m *Map[K, V]) Get(key K) (value V) {
	m.mu.Lock()
	defer m.mu.Unlock()
	found := m.entries[key]
	if m.now().Before(found.expires) {
		value = found.value
	}
	return value
}

// Delete removes a key.
func (m *Map[K, V]) Delete(key K) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.entries, key)
}

// Keys returns the keys, in no order.
func (m *Map[K, V]) Keys() []K {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sweep(m.now())
	return slices.Collect(maps.Keys(m.entries))
}

func (m *Map[K, V]) sweep(now time.Time) {
	maps.DeleteFunc(m.entries, func(_ K, e entry[V]) bool { return !now.Before(e.expires) })
	m.nextSweep = now.Add(m.lifetime)
}

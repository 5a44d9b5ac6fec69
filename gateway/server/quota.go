package server

import "sync"

// quota bounds how many of something each client has at a time. It may be used concurrently.
type quota struct {
	most int
	mu   sync.Mutex
	used map[string]int
}

func newQuota(most int) *quota { return &quota{most: most, used: map[string]int{}} }

// take returns a function that gives one back, or nil if the client at an address has its share.
func (q *quota) take(address string) (release func()) {
	key := limitKey(address)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.used[key] >= q.most {
		return nil
	}
	q.used[key]++
	return sync.OnceFunc(func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.used[key]--; q.used[key] == 0 {
			delete(q.used, key)
		}
	})
}

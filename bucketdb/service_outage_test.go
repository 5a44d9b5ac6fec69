package bucketdb

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/objectstore"
)

func TestCallsInAnOutageDoNotAddUpTheirTimeouts(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		m := c.start(s3Trip, LiveOptions{Consistent: true})
		must(t, write(m.DB.DB, "f"))
		wait(time.Second)
		calls := []func() error{
			func() error { return errOf(m.Tree().ReadFile("f")) },
			func() error { return m.upload(10) },
			func() error { return errOf(m.nextNumber(0)) },
		}
		m.network.down.Store(true)
		var callers sync.WaitGroup
		for i, call := range slices.Repeat(calls, 5) {
			callers.Go(func() {
				began := time.Now()
				err := call()
				if took := time.Since(began); err == nil || took > liveTimeout+2*time.Second {
					t.Errorf("call %d after %v: %v", i, took, err)
				}
			})
			wait(300 * time.Millisecond)
		}
		callers.Wait()
		m.network.down.Store(false)
		for _, call := range calls {
			must(t, call())
		}
	})
}

func TestAConsistentReadOutlastsOneStalledRequest(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		m := c.start(s3Trip, LiveOptions{Consistent: true, Every: time.Hour})
		must(t, write(m.DB.DB, "f"))
		m.network.stalls.Store(true)
		c.within(stallLimit+time.Second, "a read", func() error { return errOf(m.Tree().ReadFile("f")) })
	})
}

func TestAConsistentReadFailsOnceTheBucketHasGoneBack(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		m := c.start(s3Trip, LiveOptions{Consistent: true, Problem: func(error) {}})
		must(t, write(m.DB.DB, "f"))
		for meta, err := range c.store.List(t.Context(), &objectstore.ListOptions{Prefix: "log/"}) {
			must(t, err)
			must(t, c.store.Delete(t.Context(), meta.Path))
		}
		wait(5 * time.Second)
		mustHaveCode(t, "a read", errOf(m.Tree().ReadFile("f")), stardust.CodeNotLocal)
	})
}

func TestAWaitForChangesLeavesTheBucketToThePoll(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		m, other := c.start(s3Trip, LiveOptions{Consistent: true}), c.start(s3Trip, LiveOptions{})
		before := put(t, m.DB.DB, "f", nil).Revision
		m.network.reads.Store(0)
		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() {
			wait(30 * time.Second)
			c.time(func() error { return other.upload(10) })
		})
		news, err := history.Wait(t.Context(), m.DB.DB, before, time.Minute, nil)
		if requests := m.network.reads.Load(); err != nil || len(news.Commits) != 1 || requests > 100 {
			t.Errorf("%d commits after %d requests: %v", len(news.Commits), requests, err)
		}
	})
}

func TestOnlyAToolReadsAConsistentFileWithoutItsHolder(t *testing.T) {
	m := newLiveMachine(t, newStore())
	m.options.Consistent = true
	kit.Must(t, write(m.hold().worker(), "f"))
	kit.Must(t, m.end())
	reader, warned := m.open(stardust.Options{ReadOnly: true}), false
	mustHaveCode(t, "a read", errOf(reader.Tree().ReadFile("f")), stardust.CodeNoHolder)
	reader.Replica().AllowStaleReads(func() { warned = true })
	kit.Must(t, errOf(reader.Tree().ReadFile("f")))
	if !warned {
		t.Error("no warning")
	}
}

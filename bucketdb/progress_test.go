package bucketdb

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/lease"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// TestSimulationOfProgress has machines at different distances read and write through faults, and one die with
// the lease. Then the faults stop, but one machine writes without a pause. Every job must end in time beside it.
func TestSimulationOfProgress(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	need.Long(t)
	for seed := range need.Seeds(t, 4, 200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			var h registerHistory
			synctest.Test(t, func(t *testing.T) { simulateProgress(newCluster(t, seed), &h) })
			if !porcupine.CheckOperations(register(), h.operations) {
				t.Errorf("seed %d: no order explains these reads and writes: %v", seed, h.operations)
			}
			slices.Sort(h.numbers)
			if len(slices.Compact(slices.Clone(h.numbers))) < len(h.numbers) {
				t.Errorf("seed %d: a number was given twice: %v", seed, h.numbers)
			}
		})
	}
}

func simulateProgress(c *cluster, h *registerHistory) {
	anyTrip := func() time.Duration { return s3Trip * time.Duration([]int{1, 1, 2, 5}[c.draw(4)]) }
	options := LiveOptions{Consistent: true}
	busy, doomed := c.start(s3Trip, options), c.start(anyTrip(), options)
	machines := []server{busy, c.start(anyTrip(), options), c.start(anyTrip(), options)}

	c.faulty.Store(true)
	stop := c.repeat(5, func() error { return h.act(machines[c.draw(len(machines))]) })
	wait(10 * time.Second)
	c.faulty.Store(false)
	stop()
	defer doomed.Tree().NewBatch(&stardust.BatchOptions{Exclusive: true}).Close()
	doomed.network.down.Store(true)
	c.within(lease.Term+time.Second, "a write after the death of an owner", func() error { return busy.upload(100) })

	size := []int{100, 40_000, 0}[c.draw(3)]
	defer c.repeat(1+c.draw(4), func() error {
		if size == 0 {
			return errOf(busy.nextNumber(0))
		}
		return busy.upload(size)
	})()
	wait(time.Second)
	trip := anyTrip()
	c.t.Logf("%v from the bucket, beside writes of %d bytes", trip, size)
	c.within(100*trip, "a start", func() error {
		machines = append(machines, c.start(trip, options))
		return nil
	})
	m, bound := machines[3], 2*time.Second+40*trip
	c.within(bound, "a write", func() error { return m.upload(50_000) })
	c.within(bound, "a write that changes nothing", func() error { return m.Tree().Delete("none", &stardust.DeleteOptions{IfExists: true}) })
	c.within(bound+10*time.Second, "an exclusive transaction of ten seconds", func() error { return errOf(m.nextNumber(10 * time.Second)) })
	c.within(2*bound+3*time.Second, "a slow transaction that retries", func() error {
		return errOf(m.Tree().Atomically(func(b *stardust.Batch) error { return errOf(countUp(b, 1500*time.Millisecond)) }))
	})
	for range 6 {
		m := machines[c.draw(len(machines))]
		c.within(2*time.Second+40*m.network.trip, "a call", func() error { return h.act(m) })
	}
	c.within(2*bound, "an erase", func() error { return errOf(m.Erase(c.t.Context(), "upload1", nil)) })
	perBatch := trip / 2 * time.Duration(m.live.follower.number()) // it reads and overwrites each, eight at a time
	c.within(3*bound+perBatch, "a gc", func() error { return errOf(GC(c.t.Context(), c.network(trip), &GCOptions{Grace: -1})) })
	c.within(3*bound, "a write after the gc", func() error { return m.upload(50_000) })
}

// registerHistory has what clients have seen of one file, and the numbers that they got.
type registerHistory struct {
	mu         sync.Mutex
	operations []porcupine.Operation
	numbers    []int
}

// register is a file whose operations have what they write as their input, or nil.
func register() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, output any) (bool, any) {
			if input != nil {
				return true, input
			}
			return output == state, state
		},
	}
}

// act makes one call. It returns an error that no fault explains.
func (h *registerHistory) act(m server) (err error) {
	c := m.network.cluster
	mayFail, number := c.faulty.Load(), 0
	op := porcupine.Operation{Call: time.Now().UnixNano()}
	switch c.draw(6) {
	case 0:
		number, err = m.nextNumber(0)
	case 1, 2:
		value := fmt.Sprint(c.draw(math.MaxInt32))
		op.Input, err = value, errOf(m.Tree().WriteFile("register", []byte(value), nil))
	default:
		data, failed := m.Tree().ReadFile("register")
		op.Output = string(data)
		if !errors.Is(failed, stardust.StatusNotFound) {
			err = failed
		}
	}
	op.Return = time.Now().UnixNano()
	if op.Input != nil && isCode(err, CodeUnknownOutcome) && mayFail {
		op.Return, err = math.MaxInt64, nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case err != nil && !mayFail:
		return err
	case err != nil:
	case number > 0:
		h.numbers = append(h.numbers, number)
	default:
		h.operations = append(h.operations, op)
	}
	return nil
}

package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	liveUpload, liveSmall = 100_000, 2000 // bytes
	livePeriod            = 7 * time.Second
)

// liveService measures machines under replicate --live.
func liveService(b *bench) error {
	parts := []func(*liveRig) error{
		func(r *liveRig) error { return r.uploads(1, 4, 25) },
		func(r *liveRig) error { return r.uploads(8, 4, 45) },
		func(r *liveRig) error { return r.uploads(4, 32, 250) },
		(*liveRig).besideLargeUpload, (*liveRig).jobsBesideBusyWriter, (*liveRig).downloads, (*liveRig).smallWrites,
	}
	for _, part := range parts {
		if err := b.withLiveRig(part); err != nil {
			return err
		}
	}
	return nil
}

// callTimes has the seconds of some calls, ascending, and how many were made in a second.
type callTimes struct {
	seconds []float64
	rate    float64
}

func (c callTimes) percentile(p int) float64 { return c.seconds[len(c.seconds)*p/100] }

// callDuring has some callers call without a pause while a job runs.
func callDuring(job func() error, callers int, call func(caller int) error) (callTimes, error) {
	ctx, stop := context.WithCancel(context.Background())
	began, each := time.Now(), make([][]float64, callers)
	var group errgroup.Group
	for i := range callers {
		group.Go(func() error {
			for {
				start := time.Now()
				err := call(i)
				each[i] = append(each[i], time.Since(start).Seconds())
				if err != nil || ctx.Err() != nil {
					return err
				}
			}
		})
	}
	err := job()
	stop()
	err = cmp.Or(err, group.Wait())
	all := slices.Sorted(slices.Values(slices.Concat(each...)))
	return callTimes{all, float64(len(all)) / time.Since(began).Seconds()}, err
}

func (r *liveRig) pause(d time.Duration) func() error {
	return func() error { return clock.Sleep(r.ctx, d) }
}

// uploads measures the rate of some machines in turns with that of plain PUTs.
func (r *liveRig) uploads(machines, callers int, goal float64) error {
	store, err := openS3(r.ctx, r.endpoint, benchBucket)
	if err := cmp.Or(err, r.grow(machines)); err != nil {
		return err
	}
	var plainRates, rates, tails []float64
	for range r.rounds {
		plain, errPlain := callDuring(r.pause(time.Second), machines*callers, func(caller int) error {
			_, data := r.newFile(liveUpload)
			_, err := store.Put(r.ctx, objectstore.Path(fmt.Sprint("plain/", caller)), objectstore.Bytes(data), nil)
			return err
		})
		ours, err := callDuring(r.pause(livePeriod), machines*callers, func(caller int) error { return r.machines[caller%machines].upload(liveUpload) })
		if err := cmp.Or(errPlain, err); err != nil {
			return err
		}
		plainRates, rates, tails = append(plainRates, plain.rate), append(rates, ours.rate), append(tails, ours.percentile(99))
	}
	who := fmt.Sprintf("%d machines with %d callers each", machines, callers)
	r.add(row{what: "uploads a second, " + who, ratio: median(rates), bar: goal, details: fmt.Sprintf("plain PUTs: %.0f", median(plainRates))})
	r.add(row{what: "their p99 in seconds, " + who, ratio: median(tails), bar: 1.5, atMost: true})
	return nil
}

func (r *liveRig) besideLargeUpload() error {
	if err := r.grow(1); err != nil {
		return err
	}
	m := r.machines[0]
	small := func(int) error { return m.upload(liveSmall) }
	alone, errAlone := callDuring(r.pause(2*time.Second), 1, small)
	beside, err := callDuring(func() error { return m.upload(300e6) }, 1, small)
	if err := cmp.Or(errAlone, err); err != nil {
		return err
	}
	r.add(row{
		what: "mean small write beside an upload of 300 MB, of its usual time", ratio: alone.rate / beside.rate, bar: 2, atMost: true,
		details: fmt.Sprintf("the longest took %.2f s, and %.2f s alone", slices.Max(beside.seconds), slices.Max(alone.seconds)),
	})
	return nil
}

// jobsBesideBusyWriter times a start and a gc, each after a hundred writes and an erase.
func (r *liveRig) jobsBesideBusyWriter() error {
	if err := r.grow(1); err != nil {
		return err
	}
	m := r.machines[0]
	collect := func() error {
		_, err := timedCommand(r.stardust("gc", r.url(), "--keep", "0"))
		return err
	}
	var seconds [2][2][]float64 // by the job, and the number of busy writers
	for round := range 2 * r.rounds {
		err := m.uploadMany(100, liveSmall)
		if err == nil {
			_, err = m.db.Erase(r.ctx, fmt.Sprint("upload", round+1), nil)
		}
		for i, job := range []func() error{func() error { return r.grow(2) }, collect} {
			_, failed := callDuring(func() error {
				took, err := timed(job)
				seconds[i][round%2] = append(seconds[i][round%2], took.wall.Seconds())
				return err
			}, round%2, func(int) error { return m.upload(liveSmall) })
			err = cmp.Or(err, failed, r.stopFrom(1))
		}
		if err := cmp.Or(err, collect()); err != nil { // so that each round begins alike
			return err
		}
	}
	for i, job := range []string{"a start", "a gc"} {
		idle, busy := median(seconds[i][0]), median(seconds[i][1])
		r.add(row{what: job + " beside a busy writer, of its idle time", ratio: busy / idle, bar: 2, atMost: true, details: fmt.Sprintf("%.1f and %.1f s", busy, idle)})
	}
	return nil
}

func (m *liveMachine) uploadMany(count, size int) (err error) {
	for i := 0; i < count && err == nil; i++ {
		err = m.upload(size)
	}
	return err
}

// downloads counts the bytes that a new machine reads in its first seconds, after a gc with the defaults.
func (r *liveRig) downloads() error {
	const count, size = 150, 20_000
	if err := r.grow(1); err != nil {
		return err
	}
	errUploads := cmp.Or(r.machines[0].uploadMany(count, size), r.stopFrom(0))
	_, err := timedCommand(r.stardust("gc", r.url()))
	measure := func(what string, goal float64, flags ...string) error {
		r.downloaded.Store(0)
		_, err := r.start(flags...)
		err = cmp.Or(err, r.pause(3*time.Second)())
		r.add(row{what: what + ", bytes downloaded of the small content", ratio: float64(r.downloaded.Load()) / (count * size), bar: goal, atMost: true})
		return cmp.Or(err, r.stopFrom(0))
	}
	if err := cmp.Or(errUploads, err); err != nil {
		return err
	}
	return cmp.Or(measure("a live start", 0.1, "--live"), measure("a full restore", 1.1))
}

// smallWrites counts the expensive requests of three machines that take two writes a second, in turn.
func (r *liveRig) smallWrites() error {
	const count = 48
	err := r.grow(3)
	r.writes.Store(0)
	for i := 0; i < count && err == nil; i++ {
		err = cmp.Or(r.machines[i%3].upload(liveSmall), r.pause(420*time.Millisecond)())
	}
	if err == nil {
		r.add(row{what: "PUTs and LISTs for a small write, 3 machines", ratio: float64(r.writes.Load()) / count, bar: 1.2, atMost: true})
	}
	return err
}

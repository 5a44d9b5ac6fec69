package main

import (
	"fmt"
	"strings"
)

const (
	// coldRanges is how many objects of the run's size each give one range in a round.
	coldRanges = 10
	// footers is how many objects of a sixteenth of that size give their last footerSize bytes.
	footers    = 100
	footerSize = 64 << 10
	// maxColdRounds keeps the case short: each round reads the run's size three times over the link.
	maxColdRounds = 3
)

// sidecarReads compares reads through the sidecar with those from its bucket, which is far away,
// and with those through rclone's S3 server with its full cache. No client signs its requests.
func sidecarReads(b *bench) error {
	sizes := map[string]int64{"first": 1, "whole": b.size, "warm": min(b.size, readObject), farSlow: min(b.size, 2<<20)}
	for i := range coldRanges {
		sizes[fmt.Sprint("range", i)] = b.size
	}
	for i := range footers {
		sizes[fmt.Sprint("footer", i)] = max(b.size/16, footerSize)
	}
	for i := range peeks {
		sizes[fmt.Sprint("peek", i)] = peekObject
	}
	bucket := newFarBucket(sizes)
	url, stop, err := b.serve(serveHTTP(bucket))
	if err != nil {
		return err
	}
	defer stop()
	routes, err := b.readRoutes(url)
	if err != nil {
		return err
	}
	defer func() {
		for _, s := range routes {
			_ = s.stop() // after a failure; the case's directory is removed anyway
		}
	}()
	for _, rows := range []func(*farBucket, []*readRoute) error{b.coldRange, b.coldFooters, b.coldWhole, b.coldPeeks, b.coldCopy, b.coldCrowd, b.warmRanges} {
		if err := rows(bucket, routes); err != nil {
			return err
		}
	}
	return nil
}

// coldTurns runs the work on each route in turn, each time with an empty cache.
func (b *bench) coldTurns(rounds int, routes []*readRoute, work func(i int, s *readRoute) error) ([]series, error) {
	steps := make([]step, len(routes))
	for i, s := range routes {
		steps[i] = step{before: s.start, work: func() error { return work(i, s) }, after: s.stop}
	}
	return turns(b.ctx, min(rounds, maxColdRounds), steps...)
}

// byRoute formats one figure for each route.
func byRoute(format string, count int, figure func(route int) float64) string {
	var parts []string
	for i, name := range []string{"direct", "sidecar", "rclone"}[:count] {
		parts = append(parts, name+" "+fmt.Sprintf(format, figure(i)))
	}
	return strings.Join(parts, ", ")
}

func (b *bench) coldRange(_ *farBucket, routes []*readRoute) error {
	const length = 64 << 10
	firsts := make([][]float64, len(routes))
	_, err := b.coldTurns(b.rounds, routes, func(i int, s *readRoute) error {
		for n := range coldRanges {
			first, err := s.get(fmt.Sprint("range", n), b.size/2, length)
			if err != nil {
				return err
			}
			firsts[i] = append(firsts[i], first.Seconds())
		}
		return nil
	})
	if err == nil {
		b.add(row{
			what:  fmt.Sprintf("first byte of a cold range of %s in %s, time of direct", bytesText(length), bytesText(b.size)),
			ratio: median(ratios(firsts[1], firsts[0])), bar: 1.2, atMost: true,
			details: byRoute("%.1f ms", len(routes), func(i int) float64 { return 1e3 * median(firsts[i]) }),
		})
	}
	return err
}

func (b *bench) coldFooters(bucket *farBucket, routes []*readRoute) error {
	size := bucket.sizes["footer0"]
	downloaded, err := b.downloaded(bucket, routes, func(s *readRoute) error {
		for n := range footers {
			if _, err := s.get(fmt.Sprint("footer", n), size-footerSize, footerSize); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		b.add(row{
			what:  fmt.Sprintf("footers of %d cold objects of %s, bytes downloaded of bytes read", footers, bytesText(size)),
			ratio: downloaded[1] / (footers * footerSize), bar: 4, atMost: true,
			details: megabytesByRoute(downloaded),
		})
	}
	return err
}

func (b *bench) coldWhole(_ *farBucket, routes []*readRoute) error {
	took, err := b.coldTurns(b.rounds, routes, func(_ int, s *readRoute) error {
		_, err := s.get("whole", -1, b.size)
		return err
	})
	if err == nil {
		b.add(row{
			what:  "cold sequential read of " + bytesText(b.size) + ", time of direct",
			ratio: median(ratios(took[1].wall, took[0].wall)), bar: 1.1, atMost: true,
			details: byRoute("%.0f MB/s", len(routes), func(i int) float64 { return took[i].rate(b.size) }),
		})
	}
	return err
}

func (b *bench) warmRanges(bucket *farBucket, routes []*readRoute) error {
	const requests = 1000
	caches, size := routes[1:], bucket.sizes["warm"]
	if len(caches) < 2 {
		return nil
	}
	clients := make([]*readClient, len(caches))
	for i, s := range caches {
		err := s.start()
		if err == nil {
			_, err = s.get("warm", -1, size)
		}
		if err == nil {
			clients[i], err = newReadClient(b.ctx, s.url+s.folder+"warm", false)
		}
		if err != nil {
			return err
		}
	}
	before := bucket.sentOnceIdle()
	for _, length := range []int64{4 << 10, 64 << 10} {
		took, err := turns(b.ctx, 3*b.rounds,
			step{work: func() error { return clients[0].reads(requests, length, size) }},
			step{work: func() error { return clients[1].reads(requests, length, size) }})
		if err != nil {
			return err
		}
		if sent := bucket.sent.Load() - before; sent > 0 {
			return fmt.Errorf("warm reads took %d bytes from the bucket", sent)
		}
		b.add(row{
			what: "warm ranges of " + bytesText(length) + ", rate of rclone's", ratio: median(ratios(took[1].wall, took[0].wall)), bar: 1.5,
			details: fmt.Sprintf("%.1f and %.1f k requests/s", requests/median(took[0].wall)/1e3, requests/median(took[1].wall)/1e3),
		})
	}
	return nil
}

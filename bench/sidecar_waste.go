package main

import (
	"fmt"
	"io"
	"net/http"

	"golang.org/x/sync/errgroup"
)

const (
	// A reader takes the first peekSize bytes of each of peeks objects of peekObject bytes.
	peeks      = 40
	peekSize   = 4 << 10
	peekObject = 8 << 20
	// These are the defaults of "aws s3 cp".
	copyRange  = 8 << 20
	copyAtOnce = 10
	// slowReaders read the farBucket's slow object at once.
	slowReaders = 50
)

// downloaded returns the bytes that the bucket sends while the work runs on each route, with an empty cache.
func (b *bench) downloaded(bucket *farBucket, routes []*readRoute, work func(*readRoute) error) ([]float64, error) {
	bytes := make([]float64, len(routes))
	_, err := b.coldTurns(1, routes, func(i int, s *readRoute) error {
		before := bucket.sentOnceIdle()
		err := work(s)
		bytes[i] = float64(bucket.sentOnceIdle() - before)
		return err
	})
	return bytes, err
}

func megabytesByRoute(bytes []float64) string {
	return byRoute("%.1f MB", len(bytes), func(i int) float64 { return bytes[i] / 1e6 })
}

func (b *bench) coldPeeks(bucket *farBucket, routes []*readRoute) error {
	bytes, err := b.downloaded(bucket, routes, func(s *readRoute) error {
		for n := range peeks {
			if err := s.peek(fmt.Sprint("peek", n)); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		b.add(row{
			what: fmt.Sprintf("%s of each of %d cold objects of %s by whole GETs that are closed early, MiB downloaded for each beyond direct",
				bytesText(peekSize), peeks, bytesText(peekObject)),
			ratio: max(0, bytes[1]-bytes[0]) / peeks / (1 << 20), bar: 1, atMost: true, details: megabytesByRoute(bytes),
		})
	}
	return err
}

// peek asks for a whole object, reads its first bytes and closes the connection.
func (s *readRoute) peek(name string) error {
	request, err := http.NewRequestWithContext(s.b.ctx, http.MethodGet, s.url+s.folder+name, nil)
	if err != nil {
		return err
	}
	response, err := s.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err := io.CopyN(io.Discard, response.Body, peekSize); err != nil || response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %w", request.URL, response.Status, err)
	}
	return nil
}

func (b *bench) coldCopy(bucket *farBucket, routes []*readRoute) error {
	bytes, err := b.downloaded(bucket, routes, func(s *readRoute) error {
		var ranges errgroup.Group
		ranges.SetLimit(copyAtOnce)
		for from := int64(0); from < b.size; from += copyRange {
			ranges.Go(func() error {
				_, err := s.get("whole", from, min(copyRange, b.size-from))
				return err
			})
		}
		return ranges.Wait()
	})
	if err == nil {
		b.add(row{
			what:  fmt.Sprintf("cold copy of %s by %d ranges at once, bytes downloaded of direct", bytesText(b.size), copyAtOnce),
			ratio: bytes[1] / bytes[0], bar: 1.2, atMost: true, details: megabytesByRoute(bytes),
		})
	}
	return err
}

func (b *bench) coldCrowd(bucket *farBucket, routes []*readRoute) error {
	gets := make([]float64, len(routes))
	_, err := b.coldTurns(1, routes, func(i int, s *readRoute) error {
		before := bucket.slowGets.Load()
		var readers errgroup.Group
		for range slowReaders {
			readers.Go(func() error {
				_, err := s.get(farSlow, -1, bucket.sizes[farSlow])
				return err
			})
		}
		err := readers.Wait()
		bucket.sentOnceIdle()
		gets[i] = float64(bucket.slowGets.Load() - before)
		return err
	})
	if err == nil {
		b.add(row{
			what:  fmt.Sprintf("%d readers of one cold object whose first byte takes %v, GETs", slowReaders, farSlowLatency),
			ratio: gets[1], bar: 1, atMost: true, details: byRoute("%.0f", len(routes), func(i int) float64 { return gets[i] }),
		})
	}
	return err
}

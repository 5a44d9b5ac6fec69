package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/store/throttle"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
)

// The objects and reads of the mirror's demo, and the simulated latency.
const (
	demoObjects = 16
	demoSize    = 1 << 20
	demoReads   = 64
	demoRange   = 64 << 10
	demoLatency = 50 * time.Millisecond
)

// showMirror shows the same reads, direct and mirrored.
func showMirror(ctx context.Context, s *script) (err error) {
	s.say("A directory plays the bucket, %v away: every call to it takes that long.", demoLatency)
	far, err := file.Open(filepath.Join(s.dir, "bucket"), nil)
	if err != nil {
		return err
	}
	defer func() {
		if closed := far.Close(); err == nil {
			err = closed
		}
	}()
	if err := fillBucket(ctx, far); err != nil {
		return err
	}
	slow := throttle.New(far, &throttle.Options{Latency: demoLatency})
	s.say("%d objects of %s lie in it. %d reads of %s each, direct:\n", demoObjects, ui.Size(demoSize), demoReads, ui.Size(demoRange))
	s.flush()
	direct, err := timeReads(ctx, slow)
	if err != nil {
		return err
	}
	s.say("  direct    %v", direct.Round(time.Millisecond))
	s.flush()

	began := time.Now()
	m, err := mirror.Open(ctx, filepath.Join(s.dir, "mirror"), slow, &mirror.KeepAll{WithoutWarming: true}, &mirror.Options{WriteOnce: true})
	if err != nil {
		return err
	}
	defer func() {
		if closed := m.Close(); err == nil {
			err = closed
		}
	}()
	if err := mirror.Warm(ctx, m.Handle(), ""); err != nil {
		return err
	}
	warm := time.Since(began)
	mirrored, err := timeReads(ctx, m)
	if err != nil {
		return err
	}
	s.say("  mirrored  %v, once the mirror was warm (%v): %.0f times as fast", mirrored.Round(10*time.Microsecond),
		warm.Round(time.Millisecond), direct.Seconds()/mirrored.Seconds())
	s.say("\nThis mirror was told that nobody else changes the objects, as --write-once does.\nBy default, it asks the bucket before each read whether its copy is current.")
	s.say("\nEvery mirrored read was checked against its checksums. Writes go to both, and are\nin the bucket before they return:\n")
	if _, err := m.Put(ctx, "new", objectstore.Bytes([]byte("written through the mirror")), nil); err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(s.dir, "bucket", "new"))
	if err != nil {
		return err
	}
	s.say("  the bucket has %q: %q", "new", text)
	return nil
}

// fillBucket writes the demo's objects to a store, without the simulated latency.
func fillBucket(ctx context.Context, store objectstore.Store) error {
	for i := range demoObjects {
		data := make([]byte, demoSize)
		for j := range data {
			data[j] = byte(i*31 + j*7 + j>>10)
		}
		if _, err := store.Put(ctx, demoPath(i), objectstore.Bytes(data), nil); err != nil {
			return err
		}
	}
	return nil
}

func demoPath(i int) objectstore.Path {
	return objectstore.Path(fmt.Sprintf("objects/%02d", i%demoObjects))
}

// timeReads reads ranges of the objects one after the other.
func timeReads(ctx context.Context, store objectstore.Store) (time.Duration, error) {
	began := time.Now()
	buffer := make([]byte, demoRange)
	for i := range demoReads {
		offset := int64(i*7%(demoSize/demoRange)) * demoRange
		result, err := store.Get(ctx, demoPath(i*5), &objectstore.GetOptions{Range: objectstore.Bounded(offset, offset+demoRange)})
		if err != nil {
			return 0, err
		}
		if err := readBody(result, buffer); err != nil {
			return 0, err
		}
	}
	return time.Since(began), nil
}

func readBody(result *objectstore.GetResult, buffer []byte) error {
	_, err := io.ReadFull(result.Body, buffer)
	return errors.Join(err, result.Body.Close())
}

package payload

import (
	"crypto/sha256"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestAnUploadWaitsForAProcessorOnlyWhileSmallReadsGoOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := &cpuLimiter{tokens: make(chan struct{}, 1)}
		s := all.newThrottle()
		waits := func() bool {
			s.nextBuffer()
			all.tokens <- struct{}{}
			ran := make(chan bool, 1)
			go s.run(func() { ran <- true })
			synctest.Wait()
			defer func() { <-all.tokens; <-ran }()
			return len(ran) == 0
		}
		if waits() {
			t.Fatal("it waits though nobody reads")
		}
		all.smallReads.Add(1)
		for i := range yieldDurationBuffers + 1 {
			if got := waits(); got != (i < yieldDurationBuffers) {
				t.Fatalf("buffer %d after the read waits: %v", i, got)
			}
		}
	})
}

func TestASmallReadMakesAnUploadYield(t *testing.T) {
	p := newFixture(t, 64<<20)
	small, data := p.upload(t, []byte("small")), noise.Bytes(1, 12<<20)
	u, err := p.NewUpload(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	for half := range slices.Chunk(data, len(data)/2) {
		p.open(t, small)
		if _, err := u.Write(t.Context(), half); err != nil {
			t.Fatal(err)
		}
	}
	if u.pipeline.throttle.buffersToYield.Load() <= 0 {
		t.Error("the upload does not yield")
	}
	if got, err := u.Finish(t.Context(), p.commit); err != nil || got.Digest != sha256.Sum256(data) {
		t.Errorf("%+v, %v", got, err)
	}
}

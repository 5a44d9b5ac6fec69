package main

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stardustdb/stardust/bucketdb"
)

func TestAPushThatNeitherFailsNorEndsIsLogged(t *testing.T) {
	began := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	now := began
	var said []string
	log := lagLog{name: "bucket", now: func() time.Time { return now }}
	log.say = func(format string, args ...any) {
		said = append(said, fmt.Sprint(now.Sub(began), ": ", fmt.Sprintf(format, args...)))
	}
	log.listen(bucketdb.Status{Since: began})
	for range 80 {
		now = now.Add(time.Second)
		log.tick()
	}
	log.listen(bucketdb.Status{Report: new(bucketdb.Report), Pushed: 7})
	now = now.Add(time.Hour)
	log.tick()
	want := []string{
		"10s: bucket has been behind since 2030-01-01T00:00:00Z: still pushing",
		"1m10s: bucket has been behind since 2030-01-01T00:00:00Z: still pushing",
		"1m20s: bucket has caught up, to revision 7",
	}
	if !slices.Equal(said, want) {
		t.Errorf("%q", said)
	}
}

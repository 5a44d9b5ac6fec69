package sidecar

import (
	"testing"
	"time"

	"github.com/stardustdb/stardust/mirror"
)

func TestDeprecatedOptionsReachTheMirror(t *testing.T) {
	current := mirror.Options{DownloadConcurrency: 2, RemoteScanInterval: time.Minute}
	for _, c := range []struct {
		given       Options
		concurrency int
		interval    time.Duration
		off         bool
	}{
		{Options{Mirror: current}, 2, time.Minute, false},
		{Options{Mirror: current, DownloadConcurrency: 3, RemoteScanInterval: time.Hour}, 3, time.Hour, false},
		{Options{RemoteScanInterval: -1}, 0, 0, true},
	} {
		if o := c.given.mirrorOptions(nil); o.DownloadConcurrency != c.concurrency || o.RemoteScanInterval != c.interval || o.WithoutRemoteScan != c.off {
			t.Errorf("%+v gives %+v", c.given, o)
		}
	}
}

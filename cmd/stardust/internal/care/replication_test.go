package care

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

func TestAPushThatNeitherFailsNorEndsIsLogged(t *testing.T) {
	began := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	now := began
	var said []string
	log := lagLog{name: "bucket", now: func() time.Time { return now }}
	log.say = func(format string, args ...any) {
		said = append(said, fmt.Sprint(now.Sub(began), ": ", fmt.Sprintf(format, args...)))
	}
	log.onStatus(bucketdb.Status{Since: began})
	for range 80 {
		now = now.Add(time.Second)
		log.tick()
	}
	log.onStatus(bucketdb.Status{Report: new(bucketdb.Report), Pushed: 7})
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

// A clone creates a file and reports it, even if there was nothing to copy.
func TestACloneIsNeverNothing(t *testing.T) {
	for _, test := range []struct {
		label  string
		report bucketdb.Report
		want   string
	}{
		{"clone", bucketdb.Report{}, "Cloned there, which has no commits so far: the new file is empty."},
		{"clone", bucketdb.Report{Revision: 7}, "Cloned there, up to revision 7."},
		{"pull", bucketdb.Report{Revision: 7}, "Nothing to pull: it is the same as there, at revision 7."},
	} {
		if got := replicationSummary(test.label, "", "there", &test.report); got != test.want {
			t.Errorf("%s, not %s", got, test.want)
		}
	}
}

func TestTheAdviceNamesWhatMustPrecedeThePush(t *testing.T) {
	for cause, first := range map[error]string{bucketdb.ErrDamaged: "check --repair file:///b db", bucketdb.ErrDiverged: "pull --replay db file:///b"} {
		err := adviseOnUnpushed(fmt.Errorf("%w: %w", bucketdb.ErrNotPushed, cause), "db", open.Remote{Text: "file:///b"})
		if !strings.Contains(err.Error(), "until stardust "+first+" and then stardust push db") {
			t.Error(err)
		}
	}
}

func TestALongRestoreLogsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		r := replicateCommand{env: cli.NewEnv(), file: "db"}
		r.env.Err, r.env.ErrTerminal = &log, false
		show, end := r.showRestore(t.Context())
		show(bucketdb.Progress{Chunks: 3, TotalChunks: 10})
		kit.Must(t, clock.Sleep(t.Context(), 25*time.Second))
		end()
		if strings.Count(log.String(), "still restoring db: 3 of at most 10 chunks") != 2 {
			t.Errorf("it has logged %q", log.String())
		}
	})
}

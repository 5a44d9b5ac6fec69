//go:build linux

package mount

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/db/core"
)

func TestRunsAreShownByDateAndTag(t *testing.T) {
	f := mounted(t, nil)
	for day, failure := range []error{nil, nil, context.Canceled} {
		at := time.Date(2030, 5, 1+day, 2, 0, 0, 0, time.Local)
		err := (*core.DB)(f.db).Run(t.Context(), &core.RunOptions{Time: at}, func(ctx context.Context) error {
			_, err := f.db.Tree().WithContext(ctx).Put("f", strings.NewReader(at.Weekday().String()), nil)
			return errors.Join(err, failure)
		})
		if day == 0 {
			err = f.db.SetTag(t.Context(), "night/1", f.revision())
		}
		if !errors.Is(err, failure) {
			t.Fatal(err)
		}
	}
	got := f.sh("cd .stardust; ls runs; cat runs/*/f; echo; ls tags; cat tags/*/f; test ! -e tags/none")
	if want := "2030-05-01_02.00.00\n2030-05-02_02.00.00\nWednesdayThursday\nnight%2F1\nWednesday"; strings.TrimSpace(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

package main

import (
	"errors"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestAFullRunGetsWhatAShortRunHasLeft(t *testing.T) {
	t.Setenv(need.ShortenedVariable, "")
	t.Setenv(need.WithoutVariable, "programs")
	left := []string{"-test.run=^(" + t.Name() + ")$|^TestSkipped$"}
	for name, c := range map[string]struct {
		test    func()
		failure error
		want    []string
	}{
		"whole":             {test: func() {}, want: []string{"-test.run=^()$|^TestSkipped$"}},
		"shortened":         {test: func() { need.Short(t) }, want: left},
		"without a program": {test: func() { need.Has(t, need.Rsync) }, want: left},
		"failed":            {test: func() {}, failure: errors.New("FAIL")},
	} {
		t.Setenv(leftVariable, t.TempDir())
		err := runWhatIsLeft([]string{"-test.short=true", "-test.skip=^TestSkipped$"}, func([]string) error {
			c.test()
			return c.failure
		})
		var got []string
		kit.Must(t, runWhatIsLeft(nil, func(args []string) error {
			got = args
			return nil
		}))
		if err != c.failure || !slices.Equal(got, c.want) {
			t.Errorf("%s: the short run returned %v, and the full run got %q", name, err, got)
		}
	}
}

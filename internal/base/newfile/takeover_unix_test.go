//go:build unix

package newfile

import (
	"io/fs"
	"testing"
)

func TestAGroupThatIsLostGainsNothingAsOthers(t *testing.T) {
	for mode, want := range map[fs.FileMode]fs.FileMode{0o604: 0o600, 0o664: 0o604, 0o646: 0o604, 0o750: 0o700} {
		if got := withoutGroup(mode); got != want {
			t.Errorf("%o becomes %o, want %o", mode, got, want)
		}
	}
}

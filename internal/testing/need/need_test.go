package need_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// On any machine, each requirement is either present or reported missing by name, and
// anything the variable excludes is missing.
func TestEveryAbsenceHasAName(t *testing.T) {
	var names []string
	for _, answer := range need.All() {
		names = append(names, string(answer.Thing))
		if answer.Loses == "" {
			t.Errorf("%s: nobody says what is lost without it", answer.Thing)
		}
		if answer.Absent != nil {
			t.Log(answer.Absent)
		}
	}
	t.Setenv(need.WithoutVariable, strings.Join(names, ","))
	for _, answer := range need.All() {
		if answer.Absent == nil || !strings.HasPrefix(answer.Absent.Error(), string(answer.Thing)+" is absent: ") {
			t.Errorf("%s, left out: %v", answer.Thing, answer.Absent)
		}
	}
	if err := need.Here("nothing"); err == nil {
		t.Error("an unknown thing is here")
	}
}

// "make test" needs no programs: all installed ones are excluded, while properties of
// the machine are unaffected.
func TestProgramsCanBeLeftOutAtOnce(t *testing.T) {
	before := need.Here(need.Symlinks)
	t.Setenv(need.WithoutVariable, "programs")
	for _, thing := range []need.Thing{need.Versitygw, need.CC, need.Restic, need.FUSE} {
		if err := need.Here(thing); err == nil || !strings.Contains(err.Error(), need.WithoutVariable) {
			t.Errorf("%s: %v", thing, err)
		}
	}
	if after := need.Here(need.Symlinks); (before == nil) != (after == nil) {
		t.Errorf("symbolic links: %v, then %v", before, after)
	}
}

func TestOnlyItsNameExcusesAProgram(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for excused, want := range map[string]bool{"": true, "programs": true, "git": true, "git,rsync": false} {
		t.Setenv(need.WithoutVariable, excused)
		answer := need.Answer{Thing: need.Rsync, Absent: need.Here(need.Rsync)}
		if answer.Missing() != want {
			t.Errorf("without %q, missing is %v, want %v", excused, answer.Missing(), want)
		}
	}
	if (need.Answer{Thing: need.Run386, Absent: errors.ErrUnsupported}).Missing() {
		t.Error("what the kernel lacks counts as a missing program")
	}
}

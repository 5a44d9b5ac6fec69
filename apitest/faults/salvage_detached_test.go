package faults

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// TestSalvageReattachesWhatTheRootDoesNotReach salvages files whose log is whole but breaks
// the rules of the tree, as the log of a faulty writer may.
func TestSalvageReattachesWhatTheRootDoesNotReach(t *testing.T) {
	const outer, inner, file = 1, 2, 4
	for name, c := range map[string]struct {
		facts []catalog.Fact
		want  string
	}{
		"a removed parent": {
			[]catalog.Fact{catalog.Retract(outer, catalog.AttributeParent), catalog.Retract(outer, catalog.AttributeName)},
			"lost+found/inner/leaf",
		},
		"a file as parent": {[]catalog.Fact{catalog.Int64(inner, catalog.AttributeParent, file)}, "lost+found/inner/leaf"},
		"a loop":           {[]catalog.Fact{catalog.Int64(outer, catalog.AttributeParent, inner)}, "lost+found/outer/inner/leaf"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := need.FastDir(t)
			broken, saved := newSession(filepath.Join(dir, "broken")), newSession(filepath.Join(dir, "saved"))
			broken.options.Encryption, saved.options.Encryption = nil, nil
			content := `digest {#sha256 "` + digestOf([]byte("x")).String() + `"}`
			for _, step := range []step{
				stepOpen(), stepUpload([]byte("x")),
				stepCreate(`[{name outer} {name inner under 1} {name leaf under 2 ` + content + `} {name file ` + content + `}]`),
				stepUnchecked(c.facts), stepClose(),
			} {
				if err := step.run(broken); err != nil {
					t.Fatalf("%s: %v", step.name, err)
				}
			}
			report, err := stardust.Salvage(t.Context(), broken.path, saved.path, nil)
			if err := errors.Join(err, saved.open()); err != nil {
				t.Fatal(err)
			}
			if len(report.Unsure) != 1 || report.Files != 2 || report.Replica {
				t.Errorf("%+v", report)
			}
			_, err = saved.db.Tree().Resolve(c.want)
			if err := errors.Join(err, checkClean(saved.db), saved.close()); err != nil {
				t.Error(err)
			}
		})
	}
}

// stepUnchecked commits facts without asking whether the tree allows them.
func stepUnchecked(facts []catalog.Fact) step {
	return step{"unchecked commit", func(s *session) error {
		_, err := access.Engine(s.db).Queue.Commit(context.Background(), commit.Write{Plan: func(p *commit.Plan) error {
			return p.Replay(&catalog.Transaction{ID: p.Next(), Time: time.Unix(1, 0), Facts: facts})
		}})
		return err
	}}
}

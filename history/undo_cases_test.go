package history_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	queue "github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

// mishap is a history with a mistake. Semicolons separate its steps, and each is one commit as [commit] takes it. A star
// marks the step to undo.
//
// The steps between " [ " and " ] " happen during an import into /d. A step's first word can say who makes it: "import",
// "mount" for one program's work on the mount, or "swap" for that program's bookkeeping.
// The step "undo" takes back the commit before it, and "forget" keeps only the latest revision and those of imports.
type mishap struct {
	*testing.T

	db           *stardust.DB
	last, marked int64
}

func playMishap(t *testing.T, steps string) *mishap {
	m := &mishap{T: t, db: empty(t)}
	m.tell(steps)
	return m
}

func (m *mishap) tell(steps string) {
	t := m.T
	before, rest, hasImport := strings.Cut(steps, " [ ")
	m.play(t.Context(), before)
	if hasImport {
		during, after, _ := strings.Cut(rest, " ]")
		kit.Must(t, (*core.DB)(m.db).Run(t.Context(), &core.RunOptions{Command: "import", Destinations: []string{"/d"}}, func(ctx context.Context) error {
			m.play(ctx, during)
			return nil
		}))
		now, err := m.db.Snapshot()
		kit.Must(t, err)
		m.marked = now.Revision()
		m.play(t.Context(), strings.TrimSpace(after))
	}
}

func (m *mishap) play(ofImport context.Context, steps string) {
	for step := range strings.SplitSeq(steps, "; ") {
		step, isMarked := strings.CutPrefix(step, "*")
		ctx := m.Context()
		writer, edits, _ := strings.Cut(step, " ")
		switch writer {
		case "":
			continue
		case "undo":
			outcome, err := history.TakeBack(ctx, m.db, m.last, nil)
			kit.Must(m, err)
			m.last = outcome.Commit
			continue
		case "forget":
			_, err := m.db.Forget(ctx, &stardust.ForgetOptions{KeepLast: 1})
			kit.Must(m, err)
			continue
		case "import":
			ctx = ofImport
		case "mount", "swap":
			ctx = queue.WithBurst(ctx, tree.Burst{ID: "program", IsBookkeeping: writer == "swap"})
		default:
			edits = step
		}
		m.last = commit(m.T, m.db.Tree().WithContext(ctx).NewBatch(nil), edits)
		if isMarked {
			m.marked = m.last
		}
	}
}

// undo returns the tree after an undo of the marked step, or why that was refused. A dry run must agree, and change nothing.
func (m *mishap) undo(options history.UndoOptions) string {
	before, dryRun := withAttributes(m.T, m.db), options
	dryRun.DryRun = true
	planned, errPlanned := history.TakeBack(m.Context(), m.db, m.marked, &dryRun)
	want(m.T, []string{withAttributes(m.T, m.db)}, before)
	done, err := history.TakeBack(m.Context(), m.db, m.marked, &options)
	want(m.T, []string{fmt.Sprint(len(planned.Changes), errPlanned)}, fmt.Sprint(len(done.Changes), err))
	if err == nil {
		return withAttributes(m.T, m.db)
	}
	want(m.T, []string{withAttributes(m.T, m.db)}, before)
	refused, hasConflicts := errors.AsType[*history.ConflictError](err)
	if !hasConflicts {
		return codeOf(err)
	}
	return describeConflicts(refused)
}

func describeConflicts(refused *history.ConflictError) string {
	var lines []string
	for _, c := range refused.Conflicts {
		lines = append(lines, fmt.Sprintf("%s: %s, %s", c.Path, c.Source, c.Target))
	}
	return strings.Join(lines, "; ")
}

// undoAll compares the undo of each mishap with what follows its arrow.
func undoAll(t *testing.T, options history.UndoOptions, mishaps map[string]string) {
	for name, text := range mishaps {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			steps, result, _ := strings.Cut(text, " => ")
			want(t, []string{playMishap(t, steps).undo(options)}, result)
		})
	}
}

const nothing = history.CodeNothingToUndo

func TestUndoFindsEachNodeAPlace(t *testing.T) {
	undoAll(t, history.UndoOptions{}, map[string]string{
		"a file where its directory was":             "put d/a 1; *rm d/a; rm d; put d 2 => /d: took something out of it, put a file there",
		"a file where the removed directory was":     "put d/a 1; *rm d; put d 2 => /d: removed it, put a file there",
		"a directory where the file was":             "put a 1; *rm a; mkdir a => /a: removed it, put a directory there",
		"two nodes for one name":                     "put d/a 1 & put e/a 2 & put e/k 3; *rm d/a & rm e/a & put e/k 4; rm d; mv e d => /e/a: removed it, put a file there",
		"a directory into itself":                    "put a/b/f 1 & put a/k 1; *mv a/b b & put a/k 2; mv a b/a => /b: moved it, moved its former directory into it",
		"a directory to its former path":             "put a/b/f 1; *mv a/b b; mv a b/a => a/ a/b/ a/b/a/ a/b/f=1",
		"a file that has come into the name":         "put a 1 & put b 1; *rm a & put b 2; put b 1; mv b a => /a: removed it, put a file there",
		"a file that came back, and went on":         "put a 1 & put k 1; *rm a & put k 2; put a 1; mv a z; put a 2 => /a: removed it, put a file there",
		"a file that came back, and was edited":      "put a 1 & put k 1; *rm a & put k 2; put a 1; put a 2 => a=2 k=1",
		"a moved directory that is gone":             "put d/a 1 & put d/b 2; *mv d e & rm e/a; rm e => d/ d/a=1",
		"a followed directory that is gone":          "put d/a 1 & put d/b 2; *rm d/a & put d/b 3; mv d/b b; rm d => b=2 d/ d/a=1",
		"a written file that has come into the name": "put a 1 & put b 2; *rm a & put b 1; mv b a => /a: removed it, put a file there",
		"a twin that came back into the name":        "put d/a 1 & put e/a 1 & put e/k 3; *rm d/a & rm e/a & put e/k 4; rm d; mv e d => /e/a: removed it, put a file there",
		"two files whose heir is one":                "put a 1 & put b 1; *put a 2 & put b 2; rm a; mv b a => a=1",
		"a moved file that a twin has replaced":      "put a 1 & put b 1; *rm b & mv a b; rm b; put b 1 => a=1 b=1",
		"a file that a directory has replaced":       "put a 1; *rm a & put a/b 2 => a=1",
		"a directory that a file has replaced":       "put a/b 1; *rm a & put a 2 => a/ a/b=1",
	})
}

func TestUndoComparesMoves(t *testing.T) {
	undoAll(t, history.UndoOptions{}, map[string]string{
		"moved on":                         "put d/a 1 & mkdir e & mkdir f; *mv d/a e/a; mv e/a f/a => /f/a: moved it, moved it",
		"moved back":                       "put d/a 1 & mkdir e; *mv d/a e/a; mv e/a d/a => " + nothing,
		"moved back under its new name":    "put d/a 1 & mkdir e; *mv d/a e/b; mv e/b d/b => d/ d/a=1 e/",
		"renamed back":                     "put a 1; *mv a b; mv b a => " + nothing,
		"renamed, and then moved":          "put a 1 & mkdir e; *mv a b; mv b e/b => e/ e/a=1",
		"a new file that was moved":        "mkdir d & mkdir e; *put d/a 1; mv d/a e/a => /e/a: created it, moved it",
		"a new file in a new namesake":     "put d/k 1; *put d/a 1; mv d old & mkdir d & mv old/a d/a => d/ old/ old/k=1",
		"an old file in a new directory":   "put a 1; *put a 2 & mkdir d; mv a d/a => d/ d/a=1",
		"a written file that is gone":      "put a 1; *put a 2; rm a => /a: changed its content, removed it",
		"a labelled file that is gone":     `put a 1; *patch a {"s":1}; rm a => ` + nothing,
		"one of two files is gone":         "put a 1 & put b 1; *put a 2 & put b 2; rm a => b=1",
		"an old file in a new one's name":  "put b 1; *put a 1; rm a; mv b a => " + nothing,
		"a directory in a file's name":     "*put a 1; rm a; mkdir a => " + nothing,
		"a directory with other labels":    `*mkdir d & put k 1; rm d; mkdir d & patch d {"s":1} => d/{"s":1}`,
		"a file that replaced a directory": "put a/b 1; *rm a & put a 2; rm a; put a 3 => /a: created it, replaced it",
		"another file where one was moved": "put a 1 & put b 2; *mv a b; rm b; put b 3 => /b: moved it, replaced it",
	})
}

func TestUndoFollowsSaves(t *testing.T) {
	undoAll(t, history.UndoOptions{}, map[string]string{
		"a backup keeps its content and name":      "put a 1; *put a 2 & mv a b; mv b b~; put b 2 => a=1 b~=2",
		"a backup stays where its directory went":  "put d/a 1 & put d/b 1; *put d/a 2 & rm d/b; mv d/a d/a~; put d/a 2; mv d e => e/ e/a=1 e/a~=2 e/b=1",
		"two saves after a save with a backup":     `put a 1; *mv a a~ & put a 2; mv a a.1; put a 2; patch a {"s":1} => a=1{"s":1} a.1=2`,
		"one new file over another":                "*put a 1 & put b 2; mv b a => /a: created it, moved it",
		"a plain rename over an older file":        `put t 2 {"s":1}; put a 1; *mv t a & patch a {"s":2}; patch a {"t":1} => a=1 t=2{"s":1,"t":1}`,
		"a save that inherited, and nothing since": `put a 1 {"s":1}; put t 2; *mv t a & patch a {"s":1} => a=1{"s":1} t=2`,
		"a rotation with a label since":            `put a 1 & put n 2; *mv a a.1 & mv n a; patch a {"s":1} => a=1 n=2{"s":1}`,
		"a backup of a new file stays":             "*put a 1; mv a a~; put a 1 => a~=1",
		"a save whose backup is gone":              "put a 1; *mv a a~ & put a 2; rm a~ => a=1",
		"a label after a save with a backup":       `put a 1; *mv a a~ & put a 2; patch a {"s":1} => a=1{"s":1}`,
		"a label on a file that is no save":        `put a 1; *mv a z & put a 2; patch a {"s":1} => /a: created it, changed its attributes`,
		"a label after a save that inherited":      `put a 1 {"s":1}; put t 2; *mv t a & patch a {"s":1}; patch a {"t":1} => a=1{"s":1,"t":1} t=2`,
		"a label after a plain rename over it":     `put a 1; put t 2; *mv t a; patch a {"t":1} => a=1 t=2{"t":1}`,
		"a rename over it with a label of its own": `put a 1 {"s":1}; put t 2; *mv t a & patch a {"s":2}; patch a {"t":1} => a=1{"s":1} t=2{"t":1}`,
		"a save that was undone":                   `put a 1; *patch a {"s":1}; put t 2; mv t a; undo => a=1 t=2`,
		"a replaced file that is gone":             "put a 1; *rm a & put a 2; rm a => a=1",
		"a label that somebody removed":            `put a 1 {"s":1}; *patch a {"s":2}; patch a {"s":null} => /a: changed its attributes, changed the attribute "s"`,
		"a label that a save could not drop":       `put a 1 {"s":1}; *patch a {"s":null}; put t 2; mv t a => a=2{"s":1}`,
		"another file without the label":           `put a 1 {"s":1}; *patch a {"s":null}; rm a; put a 2 => ` + nothing,
		"another file with another value":          `put a 1; *patch a {"s":1}; rm a; put a 2 {"s":2} => ` + nothing,
		"a later rotation":                         `put a 1 & put b 2; *patch b {"s":1}; rm b & mv a b & put a 3 => ` + nothing,
		"a later swap of directories":              `put d/a 1 & put e/b 2; *patch d {"s":1} & patch e {"s":2}; mv d t & mv e d & mv t e; patch d/b {"stardust/file":null} => d/ d/b=2 e/ e/a=1`,
		"a swap, and a child that has left since":  `put d/a 1 & put e/b 2 & mkdir f; *mv d t & mv e d & mv t e; mv d/b f/b; mv e/a f/a => d/ e/ f/ f/a=1 f/b=2`,
		"a swap through a directory's own child":   `put b/y 2 & mkdir b/b & put c/z 3; *mv c t & mv b/b c & mv t b/b & mv b t & mv c b & mv t c; patch c {"s":1} => b/{"s":1} b/b/ b/y=2 c/ c/z=3`,
		"a later swap of empty directories":        `mkdir d & mkdir e; *patch d {"s":1} & patch e {"s":2}; mv d t & mv e d & mv t e & patch d {"t":1} & patch e {"t":2} => d/{"t":1} e/{"t":2}`,
		"a later rotation of directories":          `put d/a 1 & put e/b 2; *patch e {"s":1}; rm e & mv d e & put d/c 3 => ` + nothing,
		"a temporary file in use":                  `put a 1; *patch a {"s":1}; put t 2; put t 3; mv t a => ` + nothing,
		"a directory in place of the original":     `put a 1; *patch a {"s":1}; mv a a~; mkdir a => a/ a~=1`,
		"a save that discards the original":        "put a 1; *put a 2; mv a old; put a 3; rm old => /a: changed its content, changed its content",
	})
}

func TestUndoOfAProgramOnTheMount(t *testing.T) {
	for name, text := range map[string]string{
		"a swap file stays":              "put a 1; swap put .a.swp 1; mount put a 2 => .a.swp=1 a=1",
		"so does one that was rewritten": "put a 1; swap put .a.swp 1; swap put .a.swp 2; mount put a 2 => .a.swp=2 a=1",
		"a time after the work":          `put a 1; mount put a 2; swap patch a {"s":1} => a=1`,
		"a new directory goes whole":     "put k 1; mount put d/a 1; swap put d/.a.swp 1 => k=1",
		"only bookkeeping":               "put a 1; put a 2; swap put .a.swp 1 => .a.swp=1 a=1",
		"a lock file that is gone":       "put a 1; put a 2; mount put lock 1; mount rm lock => a=1",
		"a name that is back":            "put a 1; put a 2; mount mv a t; mount mv t a => a=1",
		"content that is back":           "put a 1; put a 2; mount put a 3; mount put a 2 => a=1",
		"a removal":                      "put a 1; put b 1; mount put lock 1; mount rm lock & rm a => a=1 b=1",
		"a new file":                     "put b 1; mount put lock 1; mount rm lock & put a 1 => b=1",
		"a rename":                       "put a 1; put b 1; mount mv a t; mount mv t z => a=1 b=1",
		"a label":                        `put a 1; put b 1; mount put lock 1; mount rm lock & patch a {"s":1} => a=1 b=1`,
		"the beginning is forgotten":     "put a 1; mount put a 2; mount put b 1; mount put b 2; forget => " + stardust.CodeForgotten,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			steps, result, _ := strings.Cut(text, " => ")
			m := playMishap(t, steps)
			var err error
			m.marked, err = history.ResolveUndo(t.Context(), m.db, history.Latest, "")
			kit.Must(t, err)
			want(t, []string{m.undo(history.UndoOptions{Run: true})}, result)
		})
	}
	undoAll(t, history.UndoOptions{Run: true}, map[string]string{
		"a save of a file that is gone": "put a 1; mount put t 2; *mount mv t a; rm a => /a: changed its content, removed it",
		"a label after a save":          `put a 1; put t 2; *mount mv t a; patch a {"t":1} => a=1{"t":1} t=2`,
	})
}

func TestUndoOfAnImportKeepsWhatOthersDidMeanwhile(t *testing.T) {
	undoAll(t, history.UndoOptions{Run: true}, map[string]string{
		"a rename":    "put d/a 1 [ import put d/a 2; mv d/a d/b; import put d/n 1 ] => d/ d/b=1",
		"a move":      "put d/a 1 & mkdir e [ import put d/a 2; mv d/a e/a; import put d/n 1 ] => d/ e/ e/a=1",
		"new content": `put d/a 1 [ import patch d/a {"s":1}; put d/a 2; import put d/n 1 ] => d/ d/a=2`,
		"a new file":  `mkdir d [ import put d/n 1; put d/a 1; import patch d/a {"s":1} ] => /d/a: changed it, created it`,
	})
}

func TestUndoOfAnImportWhoseFirstCommitsAreForgotten(t *testing.T) {
	for name, text := range map[string]string{
		"a file that came in":      "import mv o d/o => d/ d/a=1 o=1",
		"a file that went out":     "import mv d/a a => d/ d/a=1 o=1",
		"another's work elsewhere": `put o 2; import put d/a 2 => d/ d/a=1 o=2`,
	} {
		t.Run(name, func(t *testing.T) {
			steps, result, _ := strings.Cut(text, " => ")
			m := playMishap(t, "put d/a 1 & put o 1")
			kit.Must(t, m.db.SetTag(t.Context(), "before", m.last))
			m.tell(" [ " + steps + "; import put d/n 1 ] forget")
			want(t, []string{m.undo(history.UndoOptions{Run: true})}, result)
		})
	}
}

func TestUndoStaysWithinItsScope(t *testing.T) {
	undoAll(t, history.UndoOptions{Scope: history.Scope{Path: "d"}}, map[string]string{
		"the scope's own label":         `put d/a 1; *patch d {"s":1} & put d/a 2 => d/{"s":1} d/a=1`,
		"a new scope":                   "*put d/a 1 => d/",
		"a file that has left":          "put d/a 1; *put d/a 2; mv d/a a => /a: changed its content, removed it",
		"a directory that has left":     "put d/e/a 1 & put d/e/b 1; *rm d/e/a & put d/e/b 2; mv d/e/b d/b; mv d/e e => d/ d/b=1 d/e/ d/e/a=1 e/",
		"a directory that is the scope": `put d/e/a 1; *patch d/e {"s":1}; mv d old & mv old/e d => ` + nothing,
		"a file in place of the scope":  "put d/a 1; *rm d/a; rm d; put d 2 => /: took something out of it, put a file there",
	})
	undoAll(t, history.UndoOptions{Scope: history.Scope{Path: "d"}, Run: true}, map[string]string{
		"a file that came and went":   "put d/a 1 [ import put d/a 2 & put t 1; import rm t & put n 1 ] => d/ d/a=1 n=1",
		"the import's work elsewhere": "put d/a 1 & put o 1 [ import put d/a 2; import put o 2 ] => d/ d/a=1 o=2",
	})
}

func TestUndoTakesOneCommitOfARunUnlessAskedForAll(t *testing.T) {
	undoAll(t, history.UndoOptions{}, map[string]string{
		"of a program": "put a 1; mount put a 2; *mount put b 1 => a=2",
	})
}

func TestOnlyANumberOrLatestNamesWhatToUndo(t *testing.T) {
	m := playMishap(t, "*put a 1; put a 2")
	kit.Must(t, m.db.SetTag(t.Context(), "monday", m.marked))
	revision, err := history.ResolveUndo(t.Context(), m.db, fmt.Sprint(m.marked), "")
	want(t, []string{fmt.Sprint(revision, err)}, fmt.Sprint(m.marked, nil))
	_, err = history.ResolveUndo(t.Context(), m.db, "monday", "")
	if !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("a tag gives %v", err)
	}
	m.marked = 0
	want(t, []string{m.undo(history.UndoOptions{})}, nothing)
}

func TestUndoOfARunThatNamesNoDestination(t *testing.T) {
	cutShort := errors.New("cut short")
	for name, c := range map[string]struct {
		run     core.RunOptions
		failure error
		whole   bool
		want    string
	}{
		"its last commit":            {failure: cutShort, want: "a=2"},
		"all of it":                  {whole: true, want: "a=1"},
		"a program's own undo":       {run: core.RunOptions{Command: "undo"}, failure: cutShort, whole: true, want: "a=1"},
		"an undo of another history": {run: core.RunOptions{Command: "undo", Sources: []string{"revision 1 of 2001"}}, failure: cutShort, whole: true, want: "a=1"},
	} {
		t.Run(name, func(t *testing.T) {
			m := playMishap(t, "put a 1")
			err := (*core.DB)(m.db).Run(t.Context(), &c.run, func(ctx context.Context) error {
				m.play(ctx, "import put a 2; import put b 1")
				return c.failure
			})
			if !errors.Is(err, c.failure) {
				t.Fatal(err)
			}
			m.marked, err = history.ResolveUndo(t.Context(), m.db, history.Latest, "")
			kit.Must(t, err)
			want(t, []string{m.undo(history.UndoOptions{Run: c.whole})}, c.want)
		})
	}
}

func TestUndoPlansAgainIfANodeHasGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := playMishap(t, "put d/a 1 & put b 1; *put d/a 2 & put b 2")
		rival := m.db.Tree().NewBatch(&stardust.BatchOptions{Exclusive: true})
		ended := make(chan error)
		go func() { ended <- kit.ErrorOf(history.TakeBack(t.Context(), m.db, m.marked, nil)) }()
		synctest.Wait() // the undo has its plan, and waits for the turn
		commit(t, rival, "rm d")
		kit.Must(t, <-ended)
		want(t, []string{contents(t, m.db)}, "b=1")
	})
}

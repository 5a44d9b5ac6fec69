package history_test

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// contents returns what the versions of a path hold, without repetitions in a row.
func (db *timed) contents(path string, scope history.Scope) []string {
	db.t.Helper()
	versions, err := history.Versions(db.t.Context(), db.DB, path, scope)
	db.must(err)
	var contents []string
	for _, v := range versions {
		then, err := db.KeptFrom(v.Since)
		db.must(err)
		content, err := fs.ReadFile(then.Tree().FS(), strings.TrimPrefix(scope.Path+v.Path, "/"))
		db.must(err)
		contents = append(contents, string(content))
	}
	return slices.Compact(contents)
}

func TestVersionsSurviveMovesAndRestores(t *testing.T) {
	const saved = "put a/tmp 1,mv a/tmp a/f,put a/tmp 2,mv a/tmp a/f,put a/tmp 3,mv a/tmp a/f,"
	for name, c := range map[string]struct{ steps, path, want string }{
		"renamed":                    {saved + "mv a/f a/g", "a/g", "1 2 3"},
		"renamed twice":              {saved + "mv a/f g,put tmp 4,mv tmp g,mv g h", "h", "1 2 3 4"},
		"renamed and back":           {saved + "mv a/f g,put tmp 4,mv tmp g,put tmp 5,mv tmp g,mv g a/f", "a/f", "1 2 3 4 5"},
		"renamed over another":       {"put g 0," + saved + "mv a/f g", "g", "0 1 2 3"},
		"its old name used again":    {saved + "mv a/f g,put a/f 4", "g", "1 2 3"},
		"its directory moved":        {saved + "mv a b,mv b c/d", "c/d/f", "1 2 3"},
		"its directory moved back":   {saved + "mv a b,put b/f 4,rm b/f,put b/f 5,mv b a", "a/f", "1 2 3 4 5"},
		"restored and renamed":       {saved + "rm a/f,restore a/f,mv a/f g", "g", "1 2 3"},
		"restored after a move":      {saved + "rm a/f,mv a b,restore b/f", "b/f", "1 2 3"},
		"deleted before a move":      {saved + "rm a/f,mv a b", "b/f", "1 2 3"},
		"its directory restored":     {saved + "mv a p/b,rm p/b,mv p q,restore q/b", "q/b/f", "1 2 3"},
		"its old name restored":      {saved + "mv a/f g,put a/f 3,mv a/f h", "h", "1 2 3"},
		"saved as vim does":          {"put f 1,mv f f~,put f 2,rm f~,mv f f~,put f 3,rm f~,mv f g", "g", "1 2 3"},
		"saved as Emacs does":        {"put f 1,mv f f~,put f 2,mv f f~,put f 3,mv f g", "g", "1 2 3"},
		"saved as Word does":         {"put f 1,put n 2,mv f o,mv n f,rm o,put n 3,mv f o,mv n f,rm o,mv f g", "g", "1 2 3"},
		"an empty temporary file":    {"put f 1,put tmp,put tmp 2,mv tmp f,mv f g", "g", "1 2"},
		"a shared temporary name":    {saved + "put a/tmp 4,mv a/tmp a/g,rm a/f", "a/g", "4"},
		"a shared first name":        {"put new 1,put new 2,mv new f,put new 3,mv new g", "g", "3"},
		"a shared directory name":    {"put new/f 1,mv new a,put new/f 2,mv new b", "b/f", "2"},
		"the move itself forgotten":  {"put a/f 1,keep,put tmp 2,mv tmp a/f,mv a b,put tmp 3,mv tmp b/f,forget", "b/f", "1 3"},
		"the saves partly forgotten": {"put f 1,keep,put tmp 2,mv tmp f,put tmp 3,mv tmp f,keep,mv f g,mv g h,forget", "h", "1 3"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			want(t, newTimed(t, c.steps).contents(c.path, history.Scope{}), strings.Fields(c.want)...)
		})
	}
}

func TestAVersionEndsWhenItLeavesTheScope(t *testing.T) {
	db := newTimed(t, "put in/d/f 1")
	left := play(t, db.DB, "mv in/d out")[0]
	for scope, until := range map[string]int64{"": 0, "in": left} {
		versions, err := history.Versions(t.Context(), db.DB, "in/d/f", history.Scope{Path: scope})
		if err != nil || len(versions) != 1 || versions[0].Until != until {
			t.Errorf("in %q: %+v, %v; want it until %d", scope, versions, err, until)
		}
	}
}

// One file is saved, moved and restored at random, inside and outside of a scope.
func TestAFileHasAllItsVersionsAndAScopeOnlyItsOwn(t *testing.T) {
	need.SlowUnderWine(t)
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 7))
			pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
			db := newTimed(t, "put in/other x,put out/d/f 0")
			directory, name := "out/d", "f"
			all := []string{"0"}
			var inside []string
			for step := 1; step <= 25; step++ {
				path, content := directory+"/"+name, fmt.Sprint(step)
				switch pick("save", "save", "rename", "move", "restore") {
				case "save":
					db.play(pick("put "+path+" "+content, "put tmp "+content+",mv tmp "+path))
					all = append(all, content)
				case "rename":
					name = pick("f", "g", "h")
					db.play("mv " + path + " " + directory + "/" + name)
				case "move":
					to := pick("in/d", "in/e", "out/d", "out/e")
					db.play("mv " + directory + " " + to)
					directory = to
				case "restore":
					gone := pick(path, directory)
					db.play("wait 1h,rm " + gone + ",restore " + gone)
				}
				path = directory + "/" + name
				want(t, db.contents(path, history.Scope{}), all...)
				if strings.HasPrefix(directory, "in/") {
					inside = slices.Compact(append(inside, all[len(all)-1]))
					want(t, db.contents(path, history.Scope{Path: "in"}), inside...)
				}
			}
		})
	}
}

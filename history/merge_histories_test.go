package history_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// files has contents by path. A content is the file's identity, a dot and a version.
type files map[string]string

func identityOf(content string) string {
	identity, _, _ := strings.Cut(content, ".")
	return identity
}

// repository is a bare repository of git.
type repository struct {
	*testing.T

	directory string
	commits   int
}

func (r *repository) git(input string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(r.Context(), "git", args...)
	cmd.Dir, cmd.Stdin, cmd.Env = r.directory, strings.NewReader(input), append(os.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull, "LC_ALL=C")
	return cmd
}

// commit returns the name of a new commit.
func (r *repository) commit(tree files, parents ...string) string {
	r.commits++
	name := fmt.Sprint("refs/heads/c", r.commits)
	var stream strings.Builder
	fmt.Fprintf(&stream, "commit %s\ncommitter t <t@example.org> %d +0000\ndata 0\n", name, r.commits)
	for i, parent := range parents {
		fmt.Fprintln(&stream, []string{"from", "merge"}[i], parent+"^0")
	}
	stream.WriteString("deleteall\n")
	for at, content := range tree {
		fmt.Fprintf(&stream, "M 100644 inline %s\ndata %d\n%s\n", at, len(content), content)
	}
	kit.Run(r, r.git(stream.String(), "fast-import"))
	return name
}

func (r *repository) read(tree string) files {
	lines, _ := r.git("", "grep", "", tree).Output() // fails for an empty tree
	all := make(files)
	for line := range strings.FieldsSeq(string(lines)) {
		at, content, _ := strings.Cut(strings.TrimPrefix(line, tree+":"), ":")
		all[at] = content
	}
	return all
}

// base returns the tree that git compares two commits with. If they have several common ancestors, git merges those.
func (r *repository) base(a, b string) files {
	ancestors := strings.Fields(string(kit.Run(r, r.git("", "merge-base", "--all", a, b))))
	base := ancestors[0]
	for _, other := range ancestors[1:] {
		merged := r.merge(other, base, nil)
		if merged == nil {
			r.Skip("the common ancestors conflict, so git's base has conflict markers")
		}
		base = r.commit(merged, base, other)
	}
	return r.read(base)
}

func isBeneathAny(at string, tops []string) bool {
	return slices.ContainsFunc(tops, func(top string) bool { return at == top || strings.HasPrefix(at, top+"/") })
}

// withRenames adds the other path of each rename to some paths to skip, since git sees only the renames of equal content.
// A file that was stored at a removed file's path, and has left that path, can count as the removed file, renamed.
func (p *played) withRenames(source, target string, skip []string) []string {
	base, tree := p.base(source, target), p.read(source)
	for known := 0; known < len(skip); {
		known = len(skip)
		for from, old := range base {
			for to, content := range tree {
				isSame := identityOf(old) == identityOf(content) || p.firstPaths[identityOf(content)] == from
				isRenamed := isSame && tree[from] == "" && base[to] == ""
				if isRenamed && isBeneathAny(from, skip) != isBeneathAny(to, skip) {
					skip = append(skip, from, to)
				}
			}
		}
	}
	return skip
}

// merge returns git's merge of a commit into another, or nil for a conflict. The skipped paths stay as the target has them.
func (r *repository) merge(source, target string, skip []string) files {
	if skip != nil {
		base, tree := r.base(source, target), r.read(source)
		isSkipped := func(at string) bool { return isBeneathAny(at, skip) }
		maps.DeleteFunc(tree, func(at, _ string) bool { return isSkipped(at) })
		maps.DeleteFunc(base, func(at, _ string) bool { return !isSkipped(at) })
		maps.Copy(tree, base)
		source = r.commit(tree, source)
	}
	said, err := r.git("", "merge-tree", "--write-tree", target, source).Output()
	if strings.Contains(string(said), "CONFLICT") {
		return nil
	}
	kit.Must(r, err)
	return r.read(strings.TrimSpace(string(said)))
}

// line is a directory, and the branch of git that gets the same changes.
type line struct {
	path, head string
	files      files
	origin     *line
	// takers has the lines into which a merge of this one must succeed.
	takers map[*line]bool
	// isUnclear says that the line has taken part in a merge with since.
	isUnclear bool
	tag       string
}

// played is a history that is played on a database and in git.
type played struct {
	repository

	random     *rand.Rand
	db         *stardust.DB
	lines      []*line
	words      []string
	earlier    map[string][]string // all contents that each path has had
	firstPaths map[string]string   // the path at which each identity was made, where files are renamed
	isRenamed  bool                // files are renamed, so the two may differ in their conflicts
	outcomes   map[string]int
}

func (p *played) pick(among []*line) *line { return among[p.random.IntN(len(among))] }

// word returns a new word, so that no two names or contents are equal by chance.
func (p *played) word() string {
	for {
		word := fmt.Sprintf("%04x", p.random.IntN(1<<16))
		if !slices.Contains(p.words, word) {
			p.words = append(p.words, word)
			return word
		}
	}
}

func (p *played) do(edits string) int64 {
	p.Log(edits)
	return commit(p.T, p.db.Tree().NewBatch(nil), edits)
}

// edit adds, changes, corrects, removes or renames a file.
func (p *played) edit(l *line) {
	at := []string{"a", "b", "c", "d/a", "d/b", "e/f/a"}[p.random.IntN(6)]
	content, exists := l.files[at]
	switch verb := p.random.IntN(6); {
	case verb == 0 && exists:
		delete(l.files, at)
		p.do("rm " + l.path + "/" + at)
		return
	case verb == 1 && exists && p.isRenamed:
		renamed := path.Join(path.Dir(at), p.word())
		delete(l.files, at)
		l.files[renamed], p.earlier[at] = content, nil
		p.do("mv " + l.path + "/" + at + " " + l.path + "/" + renamed)
		return
	case verb < 4 && len(p.earlier[at]) > 0 && !p.isRenamed:
		content = p.earlier[at][p.random.IntN(len(p.earlier[at]))]
	case exists:
		content = identityOf(content) + "." + p.word()
	case p.isRenamed:
		content = p.word() + "." + p.word()
		p.firstPaths[identityOf(content)] = at
	default:
		content = at + "." + p.word()
	}
	l.files[at], p.earlier[at] = content, append(p.earlier[at], content)
	p.do("put " + l.path + "/" + at + " " + content)
}

// committed returns a commit of git that has a line's files.
func (p *played) committed(l *line) string {
	l.head = p.commit(l.files, l.head)
	return l.head
}

func (p *played) branch(origin *line) *line {
	l := &line{path: "/" + p.word(), head: p.committed(origin), files: maps.Clone(origin.files), origin: origin, takers: map[*line]bool{origin: true}}
	if p.random.IntN(3) == 0 {
		l.tag = "tag" + p.word()
	}
	p.Log("branch", origin.path, l.path, l.tag)
	_, err := history.Branch(p.Context(), p.db, origin.path, l.path, l.tag)
	kit.Must(p, err)
	for _, other := range p.lines {
		if other.takers[origin] {
			other.takers[l] = true
		}
	}
	p.lines = append(p.lines, l)
	return l
}

// mergeAsAdvised merges. If the first skipped name is refused as a pattern, it retries with "./" before it, as the error advises.
func (p *played) mergeAsAdvised(source, target *line, options history.MergeOptions) (history.Merged, error) {
	merged, err := history.Merge(p.Context(), p.db, source.path, target.path, options)
	if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%q if you mean", "./"+cmp.Or(options.Skip...))) {
		return merged, err
	}
	options.Skip = slices.Concat([]string{"./" + options.Skip[0]}, options.Skip[1:])
	return history.Merge(p.Context(), p.db, source.path, target.path, options)
}

// merge merges one line into another, in one of several ways, and reports whether the target has it all afterwards.
func (p *played) merge(source, target *line) bool {
	options, head, targetHead := history.MergeOptions{}, p.committed(source), p.committed(target)
	if p.random.IntN(4) == 0 {
		latest, err := p.db.Snapshot()
		kit.Must(p, err)
		options.At = strconv.FormatInt(latest.Revision(), 10)
		p.edit(source)
	}
	mustSucceed := source.takers[target] && !source.isUnclear
	if mustSucceed && source.tag != "" && p.random.IntN(8) == 0 {
		options.Since = source.tag
	} else if p.random.IntN(6) == 0 {
		options.Skip = p.withRenames(head, targetHead, []string{[]string{"a", "d", "d/b"}[p.random.IntN(3)]})
	}
	p.Logf("merge %s %s %+v", source.path, target.path, options)
	merged, err := p.mergeAsAdvised(source, target, options)
	conflicts, hasConflicts := errors.AsType[*history.ConflictError](err)
	if hasConflicts {
		p.outcomes["conflict"]++
		if !p.isRenamed && p.repository.merge(head, targetHead, options.Skip) != nil {
			p.Fatalf("git has no conflict: %v", err)
		}
		options.Skip = p.withRenames(head, targetHead, append(options.Skip, conflicts.Paths()...))
		p.Log("skip", options.Skip)
		merged, err = p.mergeAsAdvised(source, target, options)
	}
	if err != nil {
		p.outcomes[codeOf(err)]++
		if mustSucceed || !slices.Contains([]string{history.CodeNoBase, history.CodeCatchUp, history.CodeNotBranch}, codeOf(err)) {
			p.Fatal(err)
		}
		return false
	}
	p.outcomes[fmt.Sprint("merged, had to: ", mustSucceed)]++
	result := p.repository.merge(head, targetHead, options.Skip)
	if result == nil && p.isRenamed { // git guesses that directories were renamed, and refuses a removal beside a rename
		result = filesOf(thingsOf(p.T, p.db.Tree()), target.path+"/")
	}
	before := target.files
	target.files = result
	p.check()
	if merged.Commit != 0 && p.random.IntN(4) == 0 {
		p.undo(merged.Commit, source, options.At == "" && options.Since == "")
		target.files = before
		return false
	}
	isWhole := options.At == "" && options.Since == ""
	if merged.Commit == 0 { // nothing records such a merge, so it settles no skip, neither its own nor one of a merge into its source
		return isWhole
	}
	target.head = p.commit(result, targetHead, head)
	if options.Since != "" {
		source.isUnclear, target.isUnclear = true, true
	} else {
		source.takers = map[*line]bool{target: true}
	}
	return isWhole
}

// undo takes back a merge. If the merge has published all work, the source may be deleted before, and brought back.
func (p *played) undo(merge int64, source *line, isWhole bool) {
	p.outcomes["undone"]++
	latest, err := history.ResolveUndo(p.Context(), p.db, history.Latest, "")
	if err != nil || latest != merge {
		p.Fatalf("the latest change is %d, and not the merge %d: %v", latest, merge, err)
	}
	undone := []int64{merge}
	switch verb := p.random.IntN(4); {
	case verb == 0:
		p.forget(3)
	case verb > 1 && isWhole && p.hasChangedFiles(merge):
		p.outcomes["deleted, and undone"]++
		undone = slices.Insert(undone, verb-2, p.delete(source, false))
	}
	for _, revision := range undone {
		p.Log("undo", revision)
		kit.Must(p, kit.ErrorOf(history.TakeBack(p.Context(), p.db, revision, nil)))
	}
	p.edit(source)
}

func (p *played) hasChangedFiles(revision int64) bool {
	outcome, err := history.TakeBack(p.Context(), p.db, revision, &history.UndoOptions{DryRun: true})
	kit.Must(p, err)
	return len(outcome.Changes) > 0
}

func (p *played) delete(l *line, force bool) int64 {
	p.Log("delete", l.path)
	revision, err := history.DeleteBranch(p.Context(), p.db, l.path, &history.DeleteBranchOptions{Force: force})
	kit.Must(p, err)
	return revision
}

// try merges a line into a new branch of a directory, and discards that branch. The line can then go where it could before.
func (p *played) try(source, original *line) {
	p.outcomes["discarded"]++
	takers, wasUnclear := maps.Clone(source.takers), source.isUnclear
	trial := p.branch(original)
	for range 1 + p.random.IntN(2) {
		p.edit(source)
		p.merge(source, trial)
	}
	if p.random.IntN(2) == 0 {
		p.forget(1)
	}
	if p.random.IntN(2) == 0 {
		p.delete(trial, true)
	} else {
		p.do("rm " + trial.path)
	}
	p.lines = p.lines[:len(p.lines)-1]
	source.takers = takers
	if !wasUnclear {
		p.merge(source, original)
	}
}

func (p *played) forget(keep int) {
	p.Log("forget", keep)
	_, err := p.db.Forget(p.Context(), &stardust.ForgetOptions{KeepLast: keep})
	kit.Must(p, err)
}

// catchUp follows the advice of a refused merge from a branch's origin.
func (p *played) catchUp(old *line) {
	_, err := history.Merge(p.Context(), p.db, old.origin.path, old.path, history.MergeOptions{})
	if !slices.Contains([]string{history.CodeCatchUp, history.CodeNoBase}, codeOf(err)) {
		p.Fatalf("catching up: %v", err)
	}
	if !p.merge(old, p.branch(old.origin)) {
		return
	}
	p.delete(old, false)
	p.lines = slices.DeleteFunc(p.lines, func(l *line) bool { return l == old })
}

func (p *played) check() {
	things := thingsOf(p.T, p.db.Tree())
	for _, l := range p.lines {
		got := files(filesOf(things, l.path+"/"))
		if l.files == nil || !maps.Equal(got, l.files) {
			p.Fatalf("%s has %v, and git %v", l.path, got, l.files)
		}
	}
}

func (p *played) step() {
	l, other := p.pick(p.lines), p.pick(p.lines)
	takers := slices.DeleteFunc(slices.Clone(p.lines), func(target *line) bool { return !l.takers[target] })
	switch verb := p.random.IntN(26); {
	case verb < 2 && len(p.lines) < 5:
		p.branch(l)
	case verb < 7 && len(takers) > 0:
		p.merge(l, p.pick(takers))
	case verb < 9 && l != other:
		p.merge(l, other)
	case verb == 9 && slices.Contains(p.lines, l.origin) && len(p.lines) < 6:
		p.catchUp(l)
	case verb == 10:
		renamed := "/" + p.word()
		p.do("mv " + l.path + " " + renamed)
		l.path = renamed
	case verb == 11:
		p.forget(1)
	case verb == 12:
		kit.Must(p, kit.ErrorOf(history.TakeBack(p.Context(), p.db, p.do("rm "+l.path), nil)))
	case verb < 15 && len(takers) > 0:
		p.try(l, p.pick(takers))
	default:
		p.edit(l)
	}
}

// A merge gives git's tree or changes nothing. It must not be refused if the target is that of the branch's last merge, its
// origin before any, or a branch that was made of that directory since. An undone merge does not count, and neither does one
// into a branch that was discarded.
func TestWholeHistoriesAgreeWithGit(t *testing.T) {
	need.Long(t)
	need.Ask(t, need.Git)
	kit.EachSeed(t, need.Seeds(t, 8, 1000), func(t *testing.T, seed uint64) {
		p := &played{
			T: t, directory: need.FastDir(t), random: rand.New(rand.NewPCG(seed, 3)), db: empty(t),
			earlier: make(map[string][]string), firstPaths: make(map[string]string), isRenamed: seed%3 == 2, outcomes: make(map[string]int),
		}
		kit.Run(t, p.git("", "init", "--bare", "--template="))
		app := &line{path: "/app", files: make(files), head: p.commit(nil)}
		p.lines = []*line{app}
		for range 6 {
			p.edit(app)
		}
		p.branch(app)
		for range 80 {
			p.step()
			p.check()
		}
		t.Log(p.outcomes)
	})
}

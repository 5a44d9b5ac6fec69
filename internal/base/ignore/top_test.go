package ignore

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// newTop returns the home directory ann, with these directories, as seen from the one above.
func newTop(t testing.TB, directories ...string) *Top {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("the paths are those of a POSIX shell")
	}
	working := t.TempDir()
	top := &Top{Dir: filepath.Join(working, "ann"), Path: "stored", Working: working}
	top.Home = top.Dir
	for _, dir := range directories {
		if err := os.MkdirAll(filepath.Join(top.Dir, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("ann", filepath.Join(working, "link")); err != nil {
		t.Fatal(err)
	}
	return top
}

func rulesOf(t *testing.T, top *Top, typed bool, lines ...string) *Rules {
	t.Helper()
	rules := new(Rules)
	for _, line := range lines {
		patterns, err := top.Patterns(line, typed)
		if err != nil {
			t.Fatal(err)
		}
		for _, pattern := range patterns {
			if err := rules.Add(pattern); err != nil {
				t.Fatal(err)
			}
		}
	}
	return rules
}

func TestEverySpellingOfAPathExcludesIt(t *testing.T) {
	paths := []string{"a", "b", "a/a", "a/b", "b/a", "a/b/a"}
	top := newTop(t, paths...)
	random := rand.New(rand.NewPCG(7, 7))
	starts := []string{top.Dir, top.Dir + "/.", top.Working + "/link", top.Working + "/*", "~", "$HOME", ".", "./ann", "ann", "ann/", "/stored", ""}
	for range 300 {
		path := paths[random.IntN(len(paths))]
		line := starts[random.IntN(len(starts))] + "/" + path + []string{"", "/"}[random.IntN(2)]
		excluding, including := rulesOf(t, top, true, line), rulesOf(t, top, true, "*", "!"+line)
		for _, other := range paths {
			if excluding.Match(other, true) != (other == path) || including.Match(other, true) != (other != path) {
				t.Fatalf("%s is wrong about %s: %s", line, other, excluding)
			}
		}
	}
	if !rulesOf(t, top, false, top.Working+"/**/b").Match("a/b", true) {
		t.Error("a full path with ** does not exclude")
	}
}

func TestAPatternThatReadsWellKeepsItsMeaning(t *testing.T) {
	top := newTop(t, "a", "ann/a", "stored/a")
	first := "/" + strings.Split(top.Dir, "/")[1]
	for _, line := range []string{"*.o", "ann/a", "/stored/a", "/*/a", "/**/a", first + "/*", first + "/**", "/elsewhere/a", `a\ b`, `a\\b`, "~", "#./a", "!", "/"} {
		if got, err := top.Patterns(line, true); len(got) != 1 || got[0] != line || err != nil {
			t.Errorf("%s became %q, %v", line, got, err)
		}
	}
}

func TestAPatternThatCannotBeMeantIsDoubted(t *testing.T) {
	top := newTop(t, "a", "ann/a")
	for line, want := range map[string]string{
		"./ann/a": "(write /[a]) or " + top.Dir + "/ann/a (write /[a]nn/a)", top.Dir: "is all of", "../x": "is outside",
	} {
		if got, err := top.Patterns(line, true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s became %q, %v; want %s", line, got, err, want)
		}
	}
}

func FuzzPatterns(f *testing.F) {
	top := newTop(f, "a", "ann/a")
	for _, seed := range []string{"~/a/", "!./ann/*", top.Working + "/**/[a]"} {
		f.Add(seed, true)
	}
	f.Fuzz(func(t *testing.T, line string, typed bool) {
		if full := ParseFullPath(line, top.Home); full != nil {
			full.Beneath([]string{top.Dir})
		}
		if got, err := top.Patterns(line, typed); err == nil && got[0] != line {
			t.Errorf("%q lost its own meaning: %q", line, got)
		}
	})
}

func TestAFullPathMeansThatPathAlone(t *testing.T) {
	for _, c := range []struct{ line, top, want string }{
		{"/tmp", "/var", ""},
		{"/var", "/var/lib", ""},
		{"/var/tmp/", "/var", "/tmp/"},
		{"/var/tmp", "/", "/var/tmp"},
		{"/var/t*", "/var/tmp", "itself"},
		{"!/home/*/.ssh", "/home/ada", "!/.ssh"},
		{"~/a//b", "/home/ada", "/a/b"},
		{"/home/**/ada/x", "/home/ada", "/**/ada/x /x"},
		{"/srv/[x]/a", "/srv/[x]", "/a"},
	} {
		patterns, itself := ParseFullPath(c.line, "/home/ada").Beneath([]string{c.top})
		if itself {
			patterns = append(patterns, "itself")
		}
		if got := strings.Join(patterns, " "); got != c.want {
			t.Errorf("%s in %s is %q, want %q", c.line, c.top, got, c.want)
		}
	}
	for _, line := range []string{"", "/", "tmp", "a/b", "./a", "/*.log", "#/a", "/a["} {
		if ParseFullPath(line, "/home/ada") != nil {
			t.Errorf("%q is taken for a full path", line)
		}
	}
}

func TestAFullPathFindsItsSourceInEitherUnicodeForm(t *testing.T) {
	const pattern = "/home/ren\u00e9/secret"
	top := Top{Dir: "/home/rene\u0301"}
	alone, _ := top.Patterns(pattern, true)
	shared, _ := ParseFullPath(pattern, "").Beneath([]string{top.Dir})
	if !slices.Contains(alone, "/secret") || !slices.Contains(shared, "/secret") {
		t.Errorf("as the only source: %q; among several: %q", alone, shared)
	}
}

package exporter

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/transfer"
)

// listSource is a tree in the order of its walk. A node's entity is its place in the list.
type listSource struct {
	Source
	nodes    []Node
	contents []string
	damaged  bool
}

func (s *listSource) add(path string, file bool, content string, kept attributes.File) {
	s.nodes = append(s.nodes, Node{
		Path: path, Name: transfer.BaseOf(path), Entity: int64(len(s.nodes)), File: file,
		Size: int64(len(content)), Digest: digest.Of([]byte(content)), Attributes: kept,
	})
	s.contents = append(s.contents, content)
}

func (s *listSource) Walk(int64) iter.Seq2[Node, error] {
	return func(yield func(Node, error) bool) {
		for _, node := range s.nodes {
			if !yield(node, nil) {
				return
			}
		}
	}
}

func (s *listSource) Names(_ context.Context, directory int64) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for _, node := range s.nodes[1:] {
			if parentPath(node.Path) == s.nodes[directory].Path && !yield(node.Name, nil) {
				return
			}
		}
	}
}

func (*listSource) Owns(fs.FileInfo) bool { return false }

func (s *listSource) WriteContent(n *Node, to io.Writer) error {
	if s.damaged {
		return errors.New("damaged")
	}
	_, err := io.WriteString(to, s.contents[n.Entity])
	return err
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// grow fills a directory of the tree, from so few names and contents that they often meet
// their like on the disk.
func (s *listSource) grow(r *rand.Rand, directory string, depth int) {
	s.add(directory, false, "", attributes.File{})
	for _, name := range []string{"a", "b", "c", "d"} {
		path := strings.TrimPrefix(directory+"/"+name, "/")
		switch kind := r.IntN(10); {
		case kind < 2 && depth > 0:
			s.grow(r, path, depth-1)
		case kind < 5:
			s.add(path, true, "one", attributes.File{Link: "1", HasMode: true, Mode: 0o644})
		case kind < 7:
			s.add(path, true, "two", attributes.File{Link: "2", HasMode: true, Mode: 0o600})
		case kind == 7:
			s.add(path, true, "one", attributes.File{})
		case kind == 8:
			s.add(path, true, "a", attributes.File{Type: attributes.Symlink})
		}
	}
}

// litter fills a local directory. It returns the regular files so far.
func litter(t *testing.T, r *rand.Rand, dir string, depth int, files []string) []string {
	t.Helper()
	err := os.Mkdir(dir, 0o777)
	for _, name := range []string{"a", "b", "c", "d"} {
		path := filepath.Join(dir, name)
		switch kind := r.IntN(10); {
		case kind < 3 && depth > 0:
			files = litter(t, r, path, depth-1, files)
		case kind < 5 && len(files) > 0:
			err = errors.Join(err, os.Link(pick(r, files...), path))
		case kind < 8:
			writeFile(t, path, pick(r, "one", "one", "two", "other"))
			err = errors.Join(err, os.Chmod(path, pick[fs.FileMode](r, 0o644, 0o644, 0o600)))
			files = append(files, path)
		case kind == 8:
			err = errors.Join(err, os.Symlink(pick(r, "a", "b"), path))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// told runs an export and returns all that it says, in an order that does not depend on timing.
func told(t *testing.T, from Source, to string, o Options) string {
	t.Helper()
	var lines []string
	o.Change = func(c transfer.Change) { lines = append(lines, fmt.Sprintf("%+v", c)) }
	o.Problem = func(p transfer.Problem) { lines = append(lines, fmt.Sprint("problem ", p.Path, " ", p.Skipped)) }
	report, err := Export(t.Context(), from, 0, to, o)
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(lines)
	report.Problems = nil
	return fmt.Sprintf("%+v\n%s", *report, strings.Join(lines, "\n"))
}

func TestADryRunPredictsTheExport(t *testing.T) {
	need.NotOnWindows(t, "an export does not recognize hard links there")
	for seed := range uint64(400) {
		r := rand.New(rand.NewPCG(seed, 0))
		from := new(listSource)
		from.grow(r, "", 2)
		to := filepath.Join(t.TempDir(), "to")
		if r.IntN(10) > 0 {
			litter(t, r, to, 2, nil)
		}
		o := pick(r, Options{}, Options{Replace: true}, Options{Delete: true}, Options{DeleteExcluded: true})
		o.Workers, o.Preserve.HardLinks = 2, r.IntN(10) > 0
		if r.IntN(3) == 0 {
			o.Exclude = new(ignore.Rules)
			for _, pattern := range pick(r, []string{"b"}, []string{"c/"}, []string{"/*/a"}, []string{"d", "!d/"}) {
				if err := o.Exclude.Add(pattern); err != nil {
					t.Fatal(err)
				}
			}
		}
		for round := range 2 { // the second meets what the first made
			o.DryRun = true
			predicted := told(t, from, to, o)
			o.DryRun = false
			if done := told(t, from, to, o); done != predicted {
				t.Fatalf("seed %d, round %d, %+v\npredicted %s\ndone %s", seed, round, o, predicted, done)
			}
		}
	}
}

func TestNoNameIsLinkedToAFileThatCouldNotBeWritten(t *testing.T) {
	from := &listSource{damaged: true}
	from.add("", false, "", attributes.File{})
	for _, name := range []string{"a", "b", "c"} {
		from.add(name, true, "right", attributes.File{Link: "1"})
	}
	to := t.TempDir()
	writeFile(t, filepath.Join(to, "a"), "stale")
	writeFile(t, filepath.Join(to, "b"), "right") // the last good copy
	told(t, from, to, Options{Workers: 1, Replace: true, Preserve: transfer.Preserve{HardLinks: true}})
	for name, want := range map[string]string{"a": "stale", "b": "right", "c": "right"} {
		if got, err := os.ReadFile(filepath.Join(to, name)); string(got) != want {
			t.Errorf("%s holds %q, %v; want %q", name, got, err, want)
		}
	}
}

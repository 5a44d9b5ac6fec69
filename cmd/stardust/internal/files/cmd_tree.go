package files

import (
	"iter"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/nodes"
)

// treePrinter holds the flags and totals of the tree command.
type treePrinter struct {
	depth int
	json  bool
	cli.SizeFormat

	directories, fileCount, bytes int64
}

func newTreeCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	var d treePrinter
	cmd := &cobra.Command{
		Use:   "tree FILE [PATH]",
		Short: "Draw a directory and everything in it",
		Example: `  stardust tree notes.stardust
  stardust tree notes.stardust essays --depth 2 --at 40`,
		Args:    cli.RequireArguments(1, 2),
		GroupID: cli.GroupLook,
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.Read(cmd.Context(), args[0], at.ForPaths(args[1:]...), func(s *open.Session) error {
				return d.draw(e, s, cli.CleanPath(cli.OptionalArgument(args, 1)))
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cli.AddAtFlag(cmd, &at)
	cmd.Flags().IntVar(&d.depth, "depth", 0, "draw at most this many levels (0: all)")
	cli.AddJSONFlag(cmd, &d.json)
	d.AddFlags(cmd)
	return cmd
}

// treeLevel is a directory that the tree command has not finished drawing. It reads one child ahead,
// so that the last child can be drawn as the last.
type treeLevel struct {
	path   string
	indent string
	next   func() (stardust.Record, error, bool)
	stop   func()
	child  stardust.Record
	more   bool
}

func newTreeLevel(s *open.Session, path, indent string, entity int64) (*treeLevel, error) {
	b := &treeLevel{path: path, indent: indent}
	b.next, b.stop = iter.Pull2(s.Tree.Children(entity))
	return b, b.readNextChild()
}

func (b *treeLevel) readNextChild() (err error) {
	b.child, err, b.more = b.next()
	return err
}

// draw draws the tree beneath a path. It keeps one branch a level, and never
// recurses.
func (d *treePrinter) draw(e *cli.Env, s *open.Session, path string) error {
	top, err := nodes.Resolve(s.Tree, path)
	if err != nil {
		return err
	}
	if !d.json {
		e.Println(e.Name(cli.AbsolutePath(path)))
	}
	var stack []*treeLevel
	defer func() {
		for _, b := range stack {
			b.stop()
		}
	}()
	if cli.IsDirectory(top) {
		b, err := newTreeLevel(s, path, "", top.Entity)
		stack = append(stack, b)
		if err != nil {
			return err
		}
	}
	for len(stack) > 0 {
		b := stack[len(stack)-1]
		if !b.more {
			b.stop()
			stack = stack[:len(stack)-1]
			continue
		}
		child := b.child
		if err := b.readNextChild(); err != nil {
			return err
		}
		below, err := d.drawNode(e, b, child)
		if err != nil {
			return err
		}
		if cli.IsDirectory(child) && (d.depth <= 0 || len(stack) < d.depth) {
			inner, err := newTreeLevel(s, cli.JoinPath(b.path, child.Name), below, child.Entity)
			stack = append(stack, inner)
			if err != nil {
				return err
			}
		}
	}
	if !d.json {
		e.Printf("\n%s, %s, %s\n", ui.Directories(d.directories), ui.Files(d.fileCount), d.Format(e, d.bytes))
	}
	return nil
}

// drawNode draws one node and returns the indent of what is beneath it.
func (d *treePrinter) drawNode(e *cli.Env, b *treeLevel, r stardust.Record) (indent string, err error) {
	if cli.IsDirectory(r) {
		d.directories++
	} else {
		d.fileCount++
		d.bytes += r.Size
	}
	if d.json {
		return "", e.PrintJSON(cli.NewNode(cli.JoinPath(b.path, r.Name), r))
	}
	branch, below := "├── ", "│   "
	if !b.more {
		branch, below = "└── ", "    "
	}
	name := e.Name(r.Name)
	if cli.IsDirectory(r) {
		e.Println(b.indent + branch + name + "/")
	} else {
		e.Println(b.indent + branch + name + "  (" + d.Format(e, r.Size) + ")")
	}
	return b.indent + below, nil
}

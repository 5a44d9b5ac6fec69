package files

import (
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
)

// catRange is the range of bytes that cat prints.
type catRange struct{ offset, length int64 }

func newCatCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	r := catRange{length: -1}
	cmd := &cobra.Command{
		Use:   "cat FILE PATH...",
		Short: "Print files to standard output",
		Long: `Print the bytes of files to standard output, one after another. Every byte is
verified against its digest before it is printed.`,
		Example: `  stardust cat notes.stardust todo.txt
  stardust cat notes.stardust todo.txt --at 12
  stardust cat notes.stardust backups/src.tar --offset 512 --length 100`,
		Args:    cli.RequireArguments(2, -1),
		GroupID: cli.GroupLook,
		RunE: func(cmd *cobra.Command, args []string) error {
			if r.offset < 0 || r.length < -1 {
				return ui.Usagef("--offset and --length cannot be negative")
			}
			return e.Read(cmd.Context(), args[0], at.ForPaths(args[1:]...), func(s *open.Session) error {
				for _, path := range args[1:] {
					if err := r.print(e, s, path); err != nil {
						return err
					}
				}
				return nil
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cli.AddAtFlag(cmd, &at)
	cmd.Flags().Var((*byteCount)(&r.offset), "offset", "start at this byte offset in each file")
	cmd.Flags().Var((*byteCount)(&r.length), "length", "print at most this many bytes of each file (-1: all)")
	return cmd
}

func (r catRange) print(e *cli.Env, s *open.Session, path string) error {
	record, err := cli.FileAt(s, path)
	if err != nil {
		return err
	}
	stream, err := s.Tree.Open(record.Digest)
	if err != nil {
		return err
	}
	defer stream.Close()
	if r.offset > 0 {
		if _, err := stream.Seek(r.offset, io.SeekStart); err != nil {
			return err
		}
	}
	if r.length < 0 {
		_, err = stream.WriteTo(e.Out)
	} else {
		_, err = io.Copy(e.Out, io.LimitReader(stream, r.length))
	}
	return ui.About(cli.AbsolutePath(cli.CleanPath(path)), err)
}

// byteCount is a flag with a size that may also be negative or hexadecimal.
type byteCount int64

// String implements pflag.Value.
func (b *byteCount) String() string { return strconv.FormatInt(int64(*b), 10) }

// Set implements pflag.Value.
func (b *byteCount) Set(text string) error {
	n, err := parse.Integer(text)
	if err != nil {
		n, err = parse.Size(text, parse.Decimal)
	}
	*b = byteCount(n)
	return err
}

// Type implements pflag.Value.
func (b *byteCount) Type() string { return "size" }

package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/objectstore"
)

func newStoreLsCommand(e *env) *cobra.Command {
	var recursive, asJSON bool
	var size sizes
	cmd := &cobra.Command{
		Use:   "ls URL",
		Short: "List objects",
		Example: `  stardust store ls s3://bucket/logs/
  stardust store ls file:///srv/objects -r --json`,
		Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.WithPrefix(cmd.Context(), args[0], false, func(store objectstore.Store) error {
				l := storeListing{e, &size, asJSON}
				if recursive {
					return l.all(cmd.Context(), store)
				}
				return l.level(cmd.Context(), store)
			})
		},
	}
	cmd.Flags().BoolVarP(&recursive, "recursive", "r", false, "list recursively")
	jsonFlag(cmd, &asJSON)
	size.addFlags(cmd)
	return cmd
}

// storeListing prints objects.
type storeListing struct {
	e    *env
	size *sizes
	json bool
}

// objectLine is an object, or a prefix that others share, for JSON.
type objectLine struct {
	Path         string     `json:"path,omitempty"`
	Prefix       string     `json:"prefix,omitempty"`
	Size         *int64     `json:"size,omitempty"`
	LastModified *time.Time `json:"lastModified,omitempty"`
	ETag         string     `json:"etag,omitempty"`
}

func (l storeListing) all(ctx context.Context, store objectstore.Store) error {
	for meta, err := range open.Listed(ctx, store) {
		if err != nil {
			return err
		}
		if err := l.object(meta); err != nil {
			return err
		}
	}
	return nil
}

func (l storeListing) level(ctx context.Context, store objectstore.Store) error {
	result, err := store.ListWithDelimiter(ctx, nil)
	if err != nil {
		return err
	}
	for _, common := range result.CommonPrefixes {
		if !l.json {
			l.e.Printf("%20s %14s  %s\n", "", "-", l.e.Name(common))
		} else if err := l.e.PrintJSON(objectLine{Prefix: common}); err != nil {
			return err
		}
	}
	for _, meta := range result.Objects {
		if err := l.object(meta); err != nil {
			return err
		}
	}
	return nil
}

func (l storeListing) object(m objectstore.ObjectMeta) error {
	if l.json {
		return l.e.PrintJSON(objectLine{Path: m.Path.String(), Size: &m.Size, LastModified: &m.LastModified, ETag: m.ETag})
	}
	l.e.Printf("%20s %14s  %s\n", m.LastModified.UTC().Format("2006-01-02T15:04:05Z"), l.size.format(l.e, m.Size), l.e.Name(m.Path.String()))
	return nil
}

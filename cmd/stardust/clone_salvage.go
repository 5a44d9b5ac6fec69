package main

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
)

// salvageClone is clone --salvage.
func salvageClone(ctx context.Context, e *env, from open.Place, file string, asJSON bool, options *bucketdb.PullOptions) (err error) {
	if from.File != "" {
		return ui.Usagef("--salvage is for a bucket; stardust salvage reads a damaged file")
	}
	if options.URL, err = from.Absolute(); err != nil {
		return err
	}
	return from.InBucket(ctx, &e.Opener, nil, func(store objectstore.Store) error {
		if err := checkPlainClone(ctx, e, store, file, options); err != nil {
			return err
		}
		b := e.NewBar("clone", 0)
		options.Problem, options.Progress = checkOptions(b, false).Problem, showProgress(b)
		r, err := bucketdb.Salvage(ctx, store, file, options)
		if b.Done(r.Bytes); err != nil {
			return err
		}
		if asJSON {
			err = e.PrintJSON(struct {
				carried
				Damaged int64         `json:"damaged"`
				Lost    []lostVersion `json:"lost,omitempty"`
			}{carriedReport(&r.Report), r.Check.Damaged, lostVersions(r.Check)})
		} else {
			printLost(e, r.Check)
			e.Println(carriedText("clone", "Cloned", e.Name(open.Redacted(from.Text)), &r.Report))
		}
		switch {
		case err != nil || r.Whole:
			return err
		case r.LostCommits:
			return errors.New("the file has what was left; some commits are lost, so files may be missing, out of date or in lost+found")
		}
		return errors.New("the file has what was left, without " + ui.Plural(int64(len(r.Check.Lost)), "version of a file", "versions of files"))
	})
}

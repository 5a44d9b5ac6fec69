package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/objectstore"
)

// repair mends a damaged database from a copy, which may be empty. If damage remains, it puts what
// is left in the database's place, and keeps the damaged one beside it.
func repair(ctx context.Context, e *env, file, other string) error {
	if whole, err := mendContent(ctx, e, file, other); err != nil {
		return err
	} else if whole {
		e.Printf("%s is repaired from %s; nothing was lost.\n", e.Name(file), ui.Printable(cmp.Or(open.Redacted(other), "its bucket")))
		return nil
	}
	keys, err := e.Encryption(ctx)
	if err != nil {
		return err
	}
	b := e.NewBar("repair", 0)
	report, err := repairWith(ctx, e, file, other, &stardust.RepairOptions{Encryption: keys, Logger: e.Logger(), Progress: b.Salvage})
	b.Done(0)
	if hasCode(err, stardust.CodeNotLocal) {
		return fmt.Errorf("%s has only a part of its content, and a repair would drop the rest: clone the bucket again; stardust salvage saves what was not pushed", ui.Quote(file))
	}
	if err != nil {
		return ui.Stopped(ctx, err, "the database was left as it is")
	}
	lost := reportSalvage(e, &report.SalvageReport, file, false)
	aside := report.Original
	if _, err := os.Readlink(file); err != nil { // as it was typed
		aside = filepath.Join(filepath.Dir(file), filepath.Base(aside))
	}
	e.Printf("%s is repaired; the damaged one is %s.\n", e.Name(file), e.Name(aside))
	if report.StillRead {
		warnStillRead(e, file)
	}
	if lost != nil && other != "" {
		e.Warn("only content is taken from %s, and no names or history; if it is a recent backup or bucket, restore from that instead", ui.Printable(open.Redacted(other)))
	}
	return lost
}

// repairWith salvages a file in its place, with the content of a copy if there is one that opens.
func repairWith(ctx context.Context, e *env, file, other string, options *stardust.RepairOptions) (report *stardust.RepairReport, err error) {
	info, errStat := os.Stat(other)
	if errStat == nil && info.IsDir() && !open.IsBucket(other) {
		options.Directory = other
	}
	if other == "" || options.Directory != "" {
		return stardust.Repair(ctx, file, options)
	}
	copies := e.Opener
	copies.TakesBuckets, copies.Upstream = true, ""
	unopened := copies.Read(ctx, other, nil, func(s *open.Session) error {
		options.Database = s.DB
		report, err = stardust.Repair(ctx, file, options)
		return nil
	})
	if unopened == nil {
		return report, err
	}
	e.Warn("warning: the salvage goes on without the copy: %s", ui.Explain(unopened))
	return stardust.Repair(ctx, file, options)
}

func warnStillRead(e *env, file string) {
	e.Warn("%s is a new file now, but a reader still has the old one open, and sees no later commit: restart its read-only servers, mounts and programs", e.Name(file))
}

// mendContent takes damaged content from a copy, or else from the file's bucket, and reports whether
// the file is whole then.
func mendContent(ctx context.Context, e *env, file, other string) (whole bool, err error) {
	fromBucket := other == "" || open.IsBucket(other)
	if !fromBucket {
		_, err = os.Stat(other)
	}
	if err != nil {
		return false, err
	}
	if makeReadable(ctx, e, file) != nil {
		return false, ctx.Err() // what cannot be opened is left to salvage
	}
	if fromBucket {
		return refetch(ctx, e, file, other)
	}
	err = runHeal(ctx, e, file, other)
	if _, left := errors.AsType[*unhealedError](err); left || errors.Is(err, stardust.StatusEvaluationFailed) {
		return false, nil
	}
	return err == nil, err
}

// makeReadable returns the error of opening a file. One that was cut short first gets zeros for its
// missing end, which then is damage like any other. Only an open file tells which bucket is its own.
func makeReadable(ctx context.Context, e *env, file string) error {
	read := func() error { return e.Read(ctx, file, nil, func(*open.Session) error { return nil }) }
	err := read()
	for range 2 { // its head promises one length, and its tables may need more
		short, ok := errors.AsType[*container.ShortError](err)
		if !ok {
			break
		}
		err = container.Lengthen(file, short.Want)
		if err == nil {
			err = read()
		}
	}
	return err
}

// refetch reads the damaged content of a file with a bucket, by default its own, which replaces the damaged
// chunks, and reports whether the file is whole then. Any other file is only read.
func refetch(ctx context.Context, e *env, file, bucket string) (whole bool, err error) {
	var url string
	var report *stardust.CheckReport
	check := func(s *open.Session) (err error) {
		origin, err := bucketdb.Origin(ctx, s.DB)
		url = cmp.Or(bucket, e.Upstream, origin)
		if err == nil && url != "" {
			report, err = s.DB.Check(ctx, nil)
		}
		return err
	}
	if e.Read(ctx, file, nil, check) != nil || report == nil || len(report.DamagedPayloads) == 0 {
		return false, ctx.Err() // what cannot be read is left to salvage
	}
	if from, err := open.FindPlace(url); err == nil && from.File == "" {
		if err := from.InStore(ctx, &e.Opener, false, func(store objectstore.Store) error { return open.CheckDatabase(ctx, store) }); err != nil {
			return false, fmt.Errorf("the bucket may have intact copies, so nothing was changed (stardust salvage works without it): %s", ui.Explain(err))
		}
	}
	options := e.Options(false)
	if err := e.GiveKeys(ctx, options); err != nil {
		return false, err
	}
	db, err := e.OpenFile(file, options)
	if err != nil {
		return false, ctx.Err()
	}
	if open.IsBucket(url) {
		err = open.Place{Text: url}.InBucket(ctx, &e.Opener, db.DB, func(store objectstore.Store) error {
			return bucketdb.Refetch(ctx, db.DB, store, report)
		})
	}
	if err := errors.Join(err, db.Close()); err != nil {
		return false, err
	}
	err = e.Read(ctx, file, nil, check)
	return err == nil && report.Damaged == 0, err
}

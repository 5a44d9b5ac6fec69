package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
)

// repair puts what is left of a damaged database in its place, and keeps the
// damaged one beside it.
func repair(ctx context.Context, e *env, file string) error {
	if whole, err := e.refetch(ctx, file); err != nil {
		return err
	} else if whole {
		e.printf("%s is repaired from its bucket; nothing was lost.\n", e.name(file))
		return nil
	}
	keys, err := e.encryption(ctx)
	if err != nil {
		return err
	}
	b := e.newBar("repair", 0)
	report, err := stardust.Repair(ctx, file, &stardust.RepairOptions{Encryption: keys, Logger: e.logger(), Progress: b.salvage})
	b.done(0)
	if hasCode(err, stardust.CodeNotLocal) {
		return fmt.Errorf("%s has only a part of its content, and a repair would drop the rest: clone the bucket again; stardust salvage saves what was not pushed", quote(file))
	}
	if err != nil {
		return stopped(ctx, err, "the database was left as it is")
	}
	lost := e.reportSalvage(&report.SalvageReport, file, false)
	aside := report.Original
	if _, err := os.Readlink(file); err != nil { // as it was typed
		aside = filepath.Join(filepath.Dir(file), filepath.Base(aside))
	}
	e.printf("%s is repaired; the damaged one is %s.\n", e.name(file), e.name(aside))
	return lost
}

// refetch reads the damaged content of a clone with its bucket, which replaces the damaged
// chunks, and reports whether the file is whole then. Any other file is only read.
func (e *env) refetch(ctx context.Context, file string) (whole bool, err error) {
	var url string
	var report *stardust.CheckReport
	check := func(s *session) (err error) {
		origin, err := bucketdb.Origin(ctx, s.db)
		if url = cmp.Or(e.upstream, origin); err == nil && url != "" {
			report, err = s.db.Check(ctx, nil)
		}
		return err
	}
	if e.read(ctx, file, nil, check) != nil || report == nil || len(report.DamagedPayloads) == 0 {
		return false, ctx.Err() // what cannot be read is left to salvage
	}
	if from, err := findPlace(url); err == nil && from.file == "" {
		if err := from.inStore(ctx, e, false, func(store objectstore.Store) error { return checkDatabase(ctx, store) }); err != nil {
			return false, fmt.Errorf("the bucket may have intact copies, so nothing was changed (stardust salvage works without it): %s", explain(err))
		}
	}
	options := e.options(false)
	if err := e.giveKeys(ctx, options); err != nil {
		return false, err
	}
	db, err := e.openFile(file, options)
	if err != nil {
		return false, ctx.Err()
	}
	if err = e.fetchFrom(ctx, db, url); err == nil {
		for _, p := range report.DamagedPayloads {
			if content, err := db.Tree().WithContext(ctx).Open(p.Digest); err == nil {
				_, _ = content.WriteTo(io.Discard) // the next check tells what came of it
				_ = content.Close()
			}
		}
	}
	if err := errors.Join(err, db.close()); err != nil {
		return false, err
	}
	err = e.read(ctx, file, nil, check)
	return err == nil && report.Damaged == 0, err
}

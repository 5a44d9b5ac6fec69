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
	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/newfile"
	"github.com/stardustdb/stardust/objectstore"
)

// repairedName is what check --repair calls the new file until it replaces the
// damaged one, which is damagedName from then on.
func repairedName(file string) string { return file + ".repaired" }

func damagedName(file string) string { return file + ".damaged" }

// repair puts what is left of a damaged database in its place, and keeps the
// damaged one beside it.
func repair(ctx context.Context, e *env, file string) error {
	if whole, err := e.refetch(ctx, file); err != nil {
		return err
	} else if whole {
		e.printf("%s is repaired from its bucket; nothing was lost.\n", e.name(file))
		return nil
	}
	if _, err := os.Readlink(file); err == nil { // the file is replaced, not the link
		if file, err = filepath.EvalSymlinks(file); err != nil {
			return err
		}
	}
	aside := damagedName(file)
	for _, suffix := range append(container.SideSuffixes(file), "") {
		if path := aside + suffix; isThere(path) {
			return fmt.Errorf("%s already exists, and that name is needed for the damaged database: move it away", path)
		}
	}
	report, err := e.salvage(ctx, file, repairedName(file))
	if err != nil {
		return err
	}
	if report.MissingChunks > 0 {
		return errors.Join(os.Remove(repairedName(file)), fmt.Errorf(
			"%s has only a part of its content, and a repair would drop the rest: clone the bucket again; stardust salvage saves what was not pushed", quote(file)))
	}
	if err := takeAccess(repairedName(file), file); err != nil {
		return errors.Join(err, os.Remove(repairedName(file)))
	}
	lost := e.reportSalvage(report, repairedName(file), false)
	if err := swap(file, aside, repairedName(file)); err != nil {
		return err
	}
	e.printf("%s is repaired; the damaged one is %s.\n", e.name(file), e.name(aside))
	return lost
}

// takeAccess gives a new, private file the owner, permissions and access list of the one
// beside it that it will replace, so that a repair by root does not lock a service out.
func takeAccess(fresh, old string) error {
	dir, name := filepath.Split(old)
	root, err := os.OpenRoot(dir + ".") // no link may lead the new owner elsewhere
	if err != nil {
		return err
	}
	defer root.Close()
	info, err := root.Stat(name)
	if err != nil {
		return err
	}
	f, err := root.OpenFile(filepath.Base(fresh), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	mode, err := newfile.TakeOver(f, root, name, info)
	if err == nil {
		_ = f.Chmod(mode) // some file systems refuse; the file then stays private
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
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

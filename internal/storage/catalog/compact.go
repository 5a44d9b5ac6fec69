package catalog

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/ncruces/go-sqlite3"
)

// vacuumPart is the fraction of the pages that must be free for a Vacuum to be worth it.
const vacuumPart = 8

// Shorten gives tables of an older version the smaller indexes and rows, and leaves others as
// they are. Earlier software refuses the file from then on.
func (c *Catalog) Shorten(ctx context.Context) error {
	return c.Write(ctx, func(t *Tx) error { return t.conn.until(ctx, t.raiseToOwner) })
}

func (t *Tx) raiseToOwner() error {
	if err := t.shorten(); err != nil {
		return err
	}
	if err := t.raise(denseVersion, schemaSince5+setDenseVersion); err != nil {
		return err
	}
	return t.raise(ownerVersion, setOwnerVersion)
}

func (t *Tx) shorten() error {
	return t.raise(shortVersion, `DROP INDEX chunk_digest; DROP INDEX payload_digest;`+schemaSince3+setShortVersion)
}

// UsedPages returns how many pages the tables have that are not free.
func (c *Catalog) UsedPages(ctx context.Context) (pages int64, err error) {
	err = c.Read(ctx, Live, func(v *View) (err error) {
		pages, err = v.conn.number(`SELECT page_count - freelist_count FROM pragma_page_count, pragma_freelist_count`)
		return err
	})
	return pages, err
}

// WorthVacuum reports whether the tables have many free pages or, with erase, may have bytes of forgotten rows.
func (c *Catalog) WorthVacuum(ctx context.Context, erase bool) (worth bool, err error) {
	err = c.Read(ctx, Live, func(v *View) error {
		sparse, err := v.conn.number(`SELECT freelist_count * ? >= page_count FROM pragma_page_count, pragma_freelist_count`, int64(vacuumPart))
		if err != nil {
			return err
		}
		forgot, err := v.Setting(settingForgot)
		worth = sparse != 0 || erase && forgot != ""
		return err
	})
	return worth, err
}

// Vacuum rewrites the tables without their free pages. Nothing else is written meanwhile; reads go on. It
// needs temporary disk space of the tables' size. They must be sound: it would drop the pages that one
// which is out of date no longer leads to, and a salvage needs.
//
// The old pages stay in the file until the next [Catalog.WithEmptyLog]. If they may have forgotten rows, mark is
// not empty, and HoldsForgotten stays true until [Catalog.RecordErased] gets the mark.
func (c *Catalog) Vacuum(ctx context.Context) (mark string, err error) {
	err = c.withWriter(ctx, func(got *conn) (err error) {
		mark, err = c.vacuum(ctx, got)
		return err
	})
	return mark, err
}

func (c *Catalog) vacuum(ctx context.Context, got *conn) (mark string, _ error) {
	forgot, err := (&View{got, Live}).Setting(settingForgot)
	if err != nil {
		return "", err
	}
	if err := got.exec(`PRAGMA temp_store = FILE`); err != nil { // otherwise temporary tables are in memory
		return "", err
	}
	err = got.until(ctx, func() error { return got.translate(got.sq.Exec(`VACUUM`)) })
	if err != nil {
		err = c.eraseFailed(got, err)
	}
	if errors.Is(err, sqlite3.IOERR_GETTEMPPATH) || errors.Is(err, sqlite3.IOERR_WRITE) || errors.Is(err, ErrFull) {
		// SQLite does not say which of the two files it could not write.
		err = fmt.Errorf("rewrite the tables, which needs room for a copy of them both beside the file and in %s (TMPDIR): %w",
			cmp.Or(os.Getenv("SQLITE_TMPDIR"), os.TempDir()), err)
	}
	if err == nil && forgot != "" {
		mark = rand.Text() // a later forget or Vacuum replaces it
		err = c.transact(got, func(t *Tx) error { return t.SetSetting(settingForgot, mark) })
	}
	return mark, errors.Join(err, got.exec(`PRAGMA temp_store = MEMORY`))
}

// HoldsForgotten reports whether unused parts of pages may have bytes of forgotten rows.
func (c *Catalog) HoldsForgotten(ctx context.Context) (holds bool, err error) {
	err = c.ReadOne(ctx, Live, func(v *View) error {
		value, err := v.Setting(settingForgot)
		holds = value != ""
		return err
	})
	return holds, err
}

// RecordErased says that the pages of the Vacuum with a mark have replaced the old ones. HoldsForgotten is
// then false, unless more was forgotten meanwhile.
func (c *Catalog) RecordErased(ctx context.Context, mark string) error {
	return c.Write(ctx, func(t *Tx) error {
		now, err := t.Setting(settingForgot)
		if err != nil || now != mark {
			return err
		}
		return t.SetSetting(settingForgot, "")
	})
}

// To wipe a purge is to overwrite the bytes that it has left in the file. These settings have the revision of the
// last purge whose wipe has begun, and has ended. So a purge needs no mark, whichever release made or pulled it.
const (
	settingWiping = "wiping"
	settingWiped  = "wiped"
)

// PendingWipe is a purge whose bytes may still be in the file. The zero value stands for none.
type PendingWipe struct {
	Revision int64
	// Begun says that a compaction has set out to wipe it.
	Begun bool
}

// PendingWipe returns the last purge, unless that is wiped.
func (v *View) PendingWipe() (PendingWipe, error) {
	purge, err := v.Annotation(AttributePurge)
	if err != nil || purge.Revision == 0 {
		return PendingWipe{}, err
	}
	revision := strconv.FormatInt(purge.Revision, 10)
	wiped, err := v.Setting(settingWiped)
	if err != nil || wiped == revision {
		return PendingWipe{}, err
	}
	wiping, err := v.Setting(settingWiping)
	return PendingWipe{purge.Revision, wiping == revision}, err
}

// BeginWipe records that a wipe has begun.
func (t *Tx) BeginWipe(w PendingWipe) error {
	return t.SetSetting(settingWiping, strconv.FormatInt(w.Revision, 10))
}

// EndWipe records that the file has no byte of a purge, nor of an earlier one.
func (t *Tx) EndWipe(w PendingWipe) error {
	return t.SetSetting(settingWiped, strconv.FormatInt(w.Revision, 10))
}

// ForgotSincePurge reports whether the last forget was no purge. Nothing then tells a replica or a bucket to wipe what it took.
func (v *View) ForgotSincePurge() (bool, error) {
	last, listed, err := v.lastForget()
	if err != nil || !listed || last.last == 0 {
		return !listed, err
	}
	forgot := true
	err = v.journal(func(e *journalEntry) (bool, error) {
		c, err := decodeChanges(e.changes)
		forgot = err != nil || !c.purge
		return false, err
	})
	return forgot, err
}

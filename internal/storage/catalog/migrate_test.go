package catalog

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

// older turns current tables into those of version 2, with every attribute row in its long form. No chunk may borrow
// its digest.
func older(t *Tx) error {
	var rows []AttributeRow
	var entities []int64
	err := t.conn.query(`SELECT `+attributeColumns+`, entity FROM attribute`, func(s *sqlite3.Stmt) (bool, error) {
		a, err := scanAttribute(s, s.ColumnInt64(5))
		rows, entities = append(rows, a), append(entities, s.ColumnInt64(5))
		return true, err
	})
	for i, a := range rows {
		err = errors.Join(err, t.conn.exec(`UPDATE attribute SET name = ?, until = ?, value = ? WHERE entity = ? AND name = ? AND revision = ?`,
			[]byte(a.Name), a.Until, a.Value, entities[i], encodeAttributeName(a.Name), a.Revision))
	}
	t.isMigration = true
	return errors.Join(err, t.RemoveSetting(settingTotals), t.conn.execAll(`DROP TABLE carried; DROP INDEX chunk_digest; DROP INDEX payload_digest;
		CREATE UNIQUE INDEX chunk_digest ON chunk(digest); CREATE UNIQUE INDEX payload_digest ON payload(digest); PRAGMA user_version = 2`))
}

// olderWithPrefixes is older for version 4.
func olderWithPrefixes(t *Tx) error {
	return errors.Join(older(t), t.conn.execAll(`DROP INDEX chunk_digest; DROP INDEX payload_digest;`+payloadDigestIndex+
		`CREATE INDEX chunk_digest ON chunk(substr(digest, 1, 8)); PRAGMA user_version = 4`))
}

// migrateAgain migrates tables that a test has made older.
func migrateAgain(t *testing.T, c *Catalog) error {
	c.needsMigration = true
	return c.Migrate(t.Context())
}

func TestLongRowsAreReadAndReplacedAfterAMigration(t *testing.T) {
	c := openTest(t)
	const value = `{"mode":"0600","mtime":"2026-12-02T10:15:30Z"}`
	set := func(id int64) {
		apply(t, c, id, append(node(1, 0, "f"), JSONFact(1, fileAttributeName, []byte(value)))...)
	}
	check := func(revisions ...int64) {
		t.Helper()
		for _, at := range revisions {
			read(t, c, at, func(v *View) error {
				got, err := v.Attribute(1, fileAttributeName)
				_, hasChunk, errChunk := v.ChunkByDigest(digest.Digest{1})
				_, hasPayload, errPayload := v.Payload(digest.Digest{1})
				if string(got) != value || !hasChunk || !hasPayload {
					t.Errorf("at %d: %s, chunk %t, payload %t", at, got, hasChunk, hasPayload)
				}
				return errors.Join(err, errChunk, errPayload)
			})
		}
		kit.Must(t, c.CheckLatest(t.Context()))
	}
	publish(t, c, 1)
	set(2)
	set(3)
	write(t, c, older)
	check(2, 3)
	kit.Must(t, migrateAgain(t, c))
	set(4)
	check(2, 3, 4)
	rows := ""
	read(t, c, LatestRevision, func(v *View) error {
		if _, found, err := v.storedTotals(); !found {
			t.Errorf("no totals are stored: %v", err)
		}
		return v.conn.query(`SELECT revision, until, length(value) FROM attribute WHERE name = x''`, func(s *sqlite3.Stmt) (bool, error) {
			rows += fmt.Sprintf("%d-%d %d bytes;", s.ColumnInt64(0), s.ColumnInt64(1), s.ColumnInt64(2))
			return true, nil
		})
	})
	if want := fmt.Sprintf("2-3 %d bytes;3-4 %[1]d bytes;4-0 11 bytes;", len(value)); rows != want {
		t.Errorf("the rows are %s, want %s", rows, want)
	}
}

func TestOnlyAPartialFileWithTheTriggerStaysLive(t *testing.T) {
	for _, isPartial := range []bool{true, false} {
		c := openTest(t)
		write(t, c, func(tx *Tx) (err error) {
			if isPartial {
				err = tx.MakePartial("read")
			}
			return errors.Join(err, tx.conn.execAll(`CREATE TRIGGER live_log BEFORE INSERT ON log BEGIN SELECT 1; END; PRAGMA user_version = 8`))
		})
		for _, when := range []string{"before", "after"} {
			reopened := openDSN(t, c.dsn, c.options)
			if reopened.IsLiveReplica() != isPartial {
				t.Errorf("%s the migration: partial %t, live %t", when, isPartial, !isPartial)
			}
			kit.Must(t, reopened.Migrate(t.Context()), reopened.Close())
		}
		read(t, c, LatestRevision, func(v *View) error {
			triggers, err := v.conn.queryInt(`SELECT count(*) FROM sqlite_schema WHERE type = 'trigger'`)
			if triggers != 0 {
				t.Error("a trigger is left")
			}
			return err
		})
	}
}

// useEarlierChunks makes the table chunk what it was when the table earlier was copied from it, as a lost write does.
func useEarlierChunks(tx *Tx) error {
	return tx.conn.execAll(`PRAGMA writable_schema = ON`,
		`UPDATE sqlite_schema SET rootpage = (SELECT rootpage FROM sqlite_schema WHERE name = 'earlier') WHERE name = 'chunk'`,
		`DELETE FROM sqlite_schema WHERE name = 'earlier'`, `PRAGMA writable_schema = RESET`)
}

// A new index would agree with the stale page, and the records of the missing chunks would then pass for free space.
func TestAMigrationDoesNotHideAStalePageOfChunks(t *testing.T) {
	c := openUnclosed(t)
	write(t, c, func(tx *Tx) error {
		return errors.Join(tx.conn.exec(`CREATE TABLE earlier AS SELECT * FROM chunk`), tx.PutChunk(&Chunk{0, digest.Digest{2}, 200, 10, 10}))
	})
	write(t, c, older)
	kit.Must(t, c.withWriter(t.Context(), func(writer *conn) error { return useEarlierChunks(&Tx{View: View{writer, LatestRevision}}) }), c.Close())
	c = openDSN(t, c.dsn, c.options)
	defer c.Close()
	errMigrate := c.Migrate(t.Context())
	errCheck := c.Read(t.Context(), LatestRevision, (*View).CheckNoChunkIsMissing)
	if !errors.Is(errMigrate, ErrCorrupt) || !errors.Is(errCheck, ErrCorrupt) {
		t.Errorf("the migration: %v; a check after it: %v", errMigrate, errCheck)
	}
}

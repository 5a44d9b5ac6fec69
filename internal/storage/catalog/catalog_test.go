package catalog

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

func openTest(t *testing.T) *Catalog {
	t.Helper()
	c := openUnclosed(t)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// openUnclosed is openTest for a test that closes the tables itself.
func openUnclosed(t *testing.T) *Catalog {
	t.Helper()
	dsn := "file:" + filepath.Join(t.TempDir(), "c.db")
	c, err := Open(dsn, Options{Terms: wholeValueAsTerm, Readers: 2, Pragmas: []string{"PRAGMA journal_mode=wal", "PRAGMA synchronous=off", "PRAGMA mmap_size=0"}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func write(t *testing.T, c *Catalog, fn func(*Tx) error) {
	t.Helper()
	if err := c.Write(t.Context(), fn); err != nil {
		t.Fatal(err)
	}
}

// apply commits a transaction of the given facts.
func apply(t *testing.T, c *Catalog, id int64, facts ...Fact) {
	t.Helper()
	write(t, c, func(tx *Tx) error {
		return tx.Apply(&Transaction{ID: id, Time: time.Unix(id, 0), Facts: facts})
	})
}

func read(t *testing.T, c *Catalog, at int64, fn func(*View) error) {
	t.Helper()
	if err := c.Read(t.Context(), at, fn); err != nil {
		t.Fatal(err)
	}
}

// publish publishes a payload of one chunk, whose digest begins with n.
func publish(t *testing.T, c *Catalog, n byte) digest.Digest {
	t.Helper()
	digest := digest.Digest{n}
	write(t, c, func(tx *Tx) error {
		chunk := Chunk{Digest: digest, Offset: int64(n) * 64, Size: 10, StoredSize: 10}
		if err := tx.PutChunk(&chunk); err != nil {
			return err
		}
		return tx.PutPayload(&Payload{Digest: digest, Size: 10}, func(yield func(ChunkRef) bool) {
			yield(ChunkRef{chunk.ID, 10})
		})
	})
	return digest
}

func node(entity, parent int64, name string) []Fact {
	return []Fact{IntFact(entity, AttributeParent, parent), TextFact(entity, AttributeName, name)}
}

// TestAViewOfThePastPagesThroughWhatWasThere lists a directory page by page as
// of every revision, with nodes that were renamed, moved away, removed and made
// again under an old name.
func TestAViewOfThePastPagesThroughWhatWasThere(t *testing.T) {
	c := openTest(t)
	want := map[int64][]string{0: nil}
	apply(t, c, 4, append(append(node(1, 0, "a"), node(2, 0, "b")...), node(3, 0, "c")...)...)
	want[4] = []string{"1a", "2b", "3c"}
	apply(t, c, 5, TextFact(2, AttributeName, "d"))
	want[5] = []string{"1a", "3c", "2d"}
	apply(t, c, 6, Retract(1, AttributeParent), Retract(1, AttributeName))
	want[6] = []string{"3c", "2d"}
	apply(t, c, 8, node(7, 0, "a")...)
	want[8] = []string{"7a", "3c", "2d"}
	apply(t, c, 9, IntFact(3, AttributeParent, 7))
	want[9] = []string{"7a", "2d"}
	apply(t, c, 10, Retract(2, AttributeParent), Retract(2, AttributeName), TextFact(3, AttributeName, "d"), IntFact(3, AttributeParent, 0))
	want[10] = []string{"7a", "3d"}
	want[7], want[LatestRevision] = want[6], want[10] // a node's id shows the state before its commit
	for at, names := range want {
		read(t, c, at, func(v *View) error {
			var got []string
			for after, more := "", true; more; {
				more = false
				err := v.Children(Root, after, func(n *Node) bool { // a page of one
					got = append(got, fmt.Sprint(n.Entity, n.Name))
					after, more = n.Name, true
					return false
				})
				if err != nil {
					return err
				}
			}
			if fmt.Sprint(got) != fmt.Sprint(names) {
				t.Errorf("as of %d: %v, want %v", at, got, names)
			}
			for _, text := range names {
				var entity int64
				var name string
				if _, err := fmt.Sscanf(text, "%d%s", &entity, &name); err != nil {
					return err
				}
				n, found, err := v.Child(Root, name)
				ByEntity, also, err2 := v.Node(entity)
				if !found || !also || n != ByEntity || n.Entity != entity || errors.Join(err, err2) != nil {
					t.Errorf("as of %d, %s: %+v and %+v", at, text, n, ByEntity)
				}
			}
			return nil
		})
	}
}

func TestHistoryEndsAtTheView(t *testing.T) {
	c := openTest(t)
	one, two := publish(t, c, 1), publish(t, c, 2)
	apply(t, c, 2, append(node(1, 0, "f"), DigestFact(1, AttributeDigest, one))...)
	apply(t, c, 3, DigestFact(1, AttributeDigest, two))
	apply(t, c, 4, Retract(1, AttributeParent), Retract(1, AttributeName), Retract(1, AttributeDigest))
	for at, want := range map[int64]string{
		1: "[]", 2: "[2-0 false 1]", 3: "[2-3 false 1 3-0 false 2]", 4: "[2-3 false 1 3-4 true 2]", LatestRevision: "[2-3 false 1 3-4 true 2]",
	} {
		read(t, c, at, func(v *View) error {
			got := []string{}
			err := v.History(1, func(n *Version) bool {
				got = append(got, fmt.Sprintf("%d-%d %v %d", n.Revision, n.Until, n.Removed, n.Digest[0]))
				return true
			})
			if fmt.Sprint(got) != want {
				t.Errorf("as of %d: %v, want %v", at, got, want)
			}
			var ids []int64
			err = errors.Join(err, v.Transactions(0, func(tr *Transaction) bool { ids = append(ids, tr.ID); return true }))
			if n := min(at, 4) - 1; int64(len(ids)) != n {
				t.Errorf("as of %d: transactions %v", at, ids)
			}
			return err
		})
	}
}

func TestAttributesHaveVersionsAndGoWithTheirNode(t *testing.T) {
	c := openTest(t)
	apply(t, c, 2, node(1, 0, "d")...)
	apply(t, c, 3, JSONFact(1, "b", []byte(`1`)), JSONFact(1, "a", []byte(`"x"`)))
	apply(t, c, 4, JSONFact(1, "b", []byte(`2`)))
	apply(t, c, 5, Retract(1, "b"))
	for at, want := range map[int64]string{2: "", 3: `a="x" b=1 `, 4: `a="x" b=2 `, 5: `a="x" `, LatestRevision: `a="x" `} {
		read(t, c, at, func(v *View) error {
			got := ""
			err := v.Attributes(1, func(name string, value []byte) bool {
				got += name + "=" + string(value) + " "
				return true
			})
			if got != want {
				t.Errorf("as of %d: %s, want %s", at, got, want)
			}
			n, _, err2 := v.Node(1)
			if at != LatestRevision && n.Revision != at {
				t.Errorf("as of %d the node's revision is %d", at, n.Revision)
			}
			return errors.Join(err, err2)
		})
	}
}

// TestLongManifestsAreReadInRuns stores a manifest of several rows and finds every
// byte of it.
func TestLongManifestsAreReadInRuns(t *testing.T) {
	c := openTest(t)
	const count = 2*maxSegmentEntries + 7
	p := Payload{Digest: digest.Digest{1}, Size: 0}
	for i := range int64(count) {
		p.Size += i%5 + 1
	}
	write(t, c, func(tx *Tx) error {
		return tx.PutPayload(&p, func(yield func(ChunkRef) bool) {
			for i := range int64(count) {
				yield(ChunkRef{i + 1, i%5 + 1})
			}
		})
	})
	read(t, c, LatestRevision, func(v *View) error {
		next := int64(1)
		for at := int64(0); at < p.Size; {
			s, err := v.Segment(&p, at)
			if err != nil || s.Start != at {
				t.Fatal(s, err)
			}
			for _, e := range s.Entries {
				if e.Chunk != next || e.Size != (next-1)%5+1 {
					t.Fatalf("entry %+v, want chunk %d", e, next)
				}
				next++
			}
			if inside, err := v.Segment(&p, s.End()-1); err != nil || inside.Start != s.Start {
				t.Errorf("the run of byte %d: %+v, %v", s.End()-1, inside, err)
			}
			at = s.End()
		}
		if _, err := v.Segment(&p, p.Size); !errors.Is(err, ErrCorrupt) {
			t.Errorf("behind the end: %v", err)
		}
		return nil
	})
}

func TestARefusedWriteWritesNothing(t *testing.T) {
	c := openTest(t)
	refused := errors.New("refused")
	err := c.Write(t.Context(), func(tx *Tx) error {
		return errors.Join(tx.Apply(&Transaction{ID: 2, Facts: node(1, 0, "x")}), refused)
	})
	if !errors.Is(err, refused) {
		t.Errorf("%v", err)
	}
	read(t, c, LatestRevision, func(v *View) error {
		if _, found, err := v.Node(1); found || err != nil {
			t.Errorf("found %v, %v", found, err)
		}
		last, err := v.LastRevision()
		if last != 0 {
			t.Errorf("last revision %d", last)
		}
		return err
	})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := c.Write(ctx, func(*Tx) error { return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("write after the end of its context: %v", err)
	}
}

func TestFactsThatContradictTheTablesAreRefused(t *testing.T) {
	c := openTest(t)
	for what, fact := range map[string]Fact{
		"a parent that is text":          TextFact(1, AttributeParent, "0"),
		"a name that is a number":        IntFact(1, AttributeName, 5),
		"a payload that is not there":    DigestFact(1, AttributeDigest, digest.Digest{9}),
		"a removal of what is not there": Retract(7, AttributeParent),
		"an attribute that is a number":  IntFact(1, "color", 5),
	} {
		err := c.Write(t.Context(), func(tx *Tx) error {
			return tx.Apply(&Transaction{ID: 2, Facts: []Fact{fact}})
		})
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// TestEveryRowIsCheckedAgainstItsChecksum changes one column of one row in each table
// behind the catalog's back: both a read of the row and a check report it.
func TestEveryRowIsCheckedAgainstItsChecksum(t *testing.T) {
	for _, spoil := range []string{
		`UPDATE chunk SET offset = offset + 64`,
		`UPDATE chunk SET size = size + 1`,
		`UPDATE payload SET size = size + 1`,
		`UPDATE payload SET chunks = 2`,
		`UPDATE payload SET digest = x'00' WHERE id = 1`,
		`UPDATE manifest SET entries = x'0105'`,
		`UPDATE manifest SET start = start + 1`,
		`UPDATE node SET name = CAST('other' AS BLOB) WHERE entity = 1`,
		`UPDATE node SET parent = 1 WHERE entity = 2`,
		`UPDATE node SET payload = NULL WHERE entity = 2`,
		`UPDATE node SET revision = 9 WHERE entity = 2`,
		`UPDATE version SET until = until + 1`,
		`UPDATE version SET removed = 1`,
		`UPDATE attribute SET value = CAST('2' AS BLOB)`,
		`UPDATE attribute SET name = CAST('zz' AS BLOB)`,
		`UPDATE log SET record = x'01'`,
		`UPDATE log SET id = id + 100`,
		`DELETE FROM payload`,
		`DELETE FROM chunk`,
		`DELETE FROM node WHERE entity = 1`, // the parent of another
	} {
		t.Run(spoil, func(t *testing.T) {
			c := openTest(t)
			one := publish(t, c, 1)
			write(t, c, func(tx *Tx) error {
				return tx.PutPayload(&Payload{Digest: digest.Digest{5}, Size: 20}, func(yield func(ChunkRef) bool) {
					for range 2 {
						if !yield(ChunkRef{1, 10}) {
							return
						}
					}
				})
			})
			apply(t, c, 4, append(append(append(node(1, 0, "d"), node(2, 0, "f")...), DigestFact(2, AttributeDigest, one)), node(3, 1, "in")...)...)
			apply(t, c, 5, TextFact(2, AttributeName, "g"))
			apply(t, c, 6, JSONFact(1, "color", []byte(`1`)))
			problems := check(t, c)
			if len(problems) != 0 {
				t.Fatalf("before the damage: %v", problems)
			}
			sq, err := sqlite3.Open(c.dsn)
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(sq.Exec(spoil), sq.Close()); err != nil {
				t.Fatal(err)
			}
			problems = check(t, c)
			if len(problems) == 0 {
				t.Error("the check finds nothing")
			}
			for _, problem := range problems {
				if !errors.Is(problem, ErrCorrupt) {
					t.Errorf("%v", problem)
				}
			}
		})
	}
}

func check(t *testing.T, c *Catalog) (problems []error) {
	t.Helper()
	read(t, c, LatestRevision, func(v *View) error {
		_, err := v.Check(t.Context(), func(err error) { problems = append(problems, err) })
		return err
	})
	return problems
}

func TestTablesOfAnotherVersionAreRefused(t *testing.T) {
	c := openTest(t)
	sq, err := sqlite3.Open(c.dsn)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(sq.Exec(`PRAGMA user_version = 99`), sq.Close()); err != nil {
		t.Fatal(err)
	}
	for _, readOnly := range []bool{false, true} {
		if _, err := Open(c.dsn, Options{ReadOnly: readOnly}); !errors.Is(err, ErrNewer) || errors.Is(err, ErrCorrupt) {
			t.Errorf("read-only %v: %v", readOnly, err)
		}
	}
}

func TestAFileIsLiveUntilItIsMadeComplete(t *testing.T) {
	c := openTest(t)
	write(t, c, func(tx *Tx) error { return tx.MakePartial("read") })
	for i, step := range []func(*Tx) error{(*Tx).MakeLiveReplica, (*Tx).MakeComplete, func(tx *Tx) error { return tx.MakePartial("read") }} {
		write(t, c, step)
		reader := openDSN(t, c.dsn, Options{ReadOnly: true})
		if want := i == 0; c.IsLiveReplica() != want || reader.IsLiveReplica() != want {
			t.Errorf("after step %d, it is live for the writer: %t, and for a reader: %t", i, c.IsLiveReplica(), reader.IsLiveReplica())
		}
		kit.Must(t, reader.Close())
	}
}

// A stream or cache may still refer to a removed row's id when a new row is added.
func TestIDsOfRemovedRowsAreNotUsedAgain(t *testing.T) {
	c := openTest(t)
	put := func(name string) (chunk Chunk, payload Payload) {
		t.Helper()
		err := c.Write(context.Background(), func(tx *Tx) error {
			chunk = Chunk{Digest: sha256.Sum256([]byte(name)), Offset: 64, Size: 5, StoredSize: 5}
			if err := tx.PutChunk(&chunk); err != nil {
				return err
			}
			payload = Payload{Digest: chunk.Digest, Size: 5}
			return tx.PutPayload(&payload, func(yield func(ChunkRef) bool) { yield(ChunkRef{chunk.ID, 5}) })
		})
		if err != nil {
			t.Fatal(err)
		}
		return chunk, payload
	}
	drop := func(chunk, payload int64) {
		t.Helper()
		err := c.Write(context.Background(), func(tx *Tx) error {
			return errors.Join(tx.DropPayload(payload), tx.DropChunk(chunk))
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	first, _ := put("first")
	second, pair := put("second")
	drop(second.ID, pair.ID)
	third, threes := put("third")
	if third.ID <= second.ID || threes.ID <= pair.ID {
		t.Errorf("chunk %d and payload %d after %d and %d were removed", third.ID, threes.ID, second.ID, pair.ID)
	}
	drop(third.ID, threes.ID)
	drop(first.ID, 1)
	fourth, fours := put("fourth")
	if fourth.ID <= third.ID || fours.ID <= threes.ID {
		t.Errorf("chunk %d and payload %d after all were removed, the last %d and %d", fourth.ID, fours.ID, third.ID, threes.ID)
	}
}

func openDSN(t *testing.T, dsn string, o Options) *Catalog {
	t.Helper()
	o.Terms = wholeValueAsTerm
	c, err := Open(dsn, o)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func totalsOf(t *testing.T, c *Catalog) (totals Totals) {
	t.Helper()
	read(t, c, LatestRevision, func(v *View) (err error) {
		totals, err = v.Totals()
		return err
	})
	return totals
}

// Each test that checks its tables also compares the totals with the rows.
func TestTheTotalsFollowCommitsOnly(t *testing.T) {
	c := openTest(t)
	d := publish(t, c, 1)
	publish(t, c, 2)
	apply(t, c, 3, append(append(node(1, 0, "d"), node(2, 1, "f")...), DigestFact(2, AttributeDigest, d))...)
	write(t, c, func(tx *Tx) error { return tx.MoveChunk(2, 0, 10) })
	want := Totals{1, 1, 2, 20, ChunkTotals{Chunks: 2, Bytes: 20, StoredBytes: 10, MissingChunks: 1, MissingBytes: 10}}
	_ = c.Write(t.Context(), func(tx *Tx) error {
		err := tx.DropPayload(2)
		if got, _ := tx.Totals(); err != nil || got.Payloads != 1 {
			t.Errorf("within the Tx: %v, %v", got, err)
		}
		return errors.New("rolled back")
	})
	apply(t, c, 4, TextFact(2, AttributeName, "g"))
	if got := totalsOf(t, c); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestWrongTotalsAreReportedAndStopNoCommit(t *testing.T) {
	for name, harm := range map[string]func(*Tx) error{
		"damaged": func(tx *Tx) error {
			return tx.conn.exec(`UPDATE setting SET crc = crc + 1 WHERE name = ?`, []byte(settingTotals))
		},
		"out of date": func(tx *Tx) error { return tx.SetSetting(settingTotals, new(Totals).text()) },
	} {
		c := openTest(t)
		publish(t, c, 1)
		write(t, c, harm)
		publish(t, c, 2)
		if err := c.CheckLatest(t.Context()); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: the check says %v", name, err)
		}
		if got := totalsOf(t, c); name == "damaged" && got.Payloads != 2 {
			t.Errorf("%s: got %v", name, got)
		}
		if err := errors.Join(c.Recount(t.Context()), c.CheckLatest(t.Context())); err != nil {
			t.Errorf("%s, and counted again: %v", name, err)
		}
	}
}

func TestARowThatWaitsIsSeenOrFailsItsTransaction(t *testing.T) {
	c := openTest(t)
	for _, rows := range []int64{3, rowsPerInsert, rowsPerInsert + 3} {
		err := c.Write(t.Context(), func(tx *Tx) error {
			kit.Must(t, tx.ExpectRows(bulkRows))
			for entity := range rows {
				kit.Must(t, tx.insertNode(&Node{Entity: entity + 1, Name: fmt.Sprint(entity)}))
			}
			count, err := tx.conn.queryInt(`SELECT count(*) FROM node`)
			if count != rows || err != nil {
				t.Errorf("a query sees %d of %d rows: %v", count, rows, err)
			}
			kit.Must(t, tx.insertNode(&Node{Entity: 1, Name: "again"}))
			_, _, _ = tx.Node(1) // gets the row's error, and overlooks it
			return nil
		})
		if !errors.Is(err, sqlite3.CONSTRAINT) {
			t.Fatalf("the commit says %v", err)
		}
	}
	publish(t, c, 1)
}

func wholeValueAsTerm(_ string, json []byte) []string {
	return []string{string(json[:min(len(json), 100)])}
}

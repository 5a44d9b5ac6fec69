package bucketdb

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// owner is a user who does what a refusal says. The owner works on copies of a file and of the store, without
// faults, so that the schedule goes on as it would have.
type owner struct {
	w     *world
	db    *memoryDB
	store objectstore.Store
	names io.Reader
}

// followAdvice repeats the refused push or pull of a file, and follows the advice that it gets. Then a push must
// succeed, and a clone must have all that the file or the log had.
func (w *world) followAdvice(kind string, file *memoryDB) {
	o := w.newOwner(file)
	had, log := file.tables(), w.oracle.head()
	command := o.pull
	if kind == "push" {
		command = o.push
	}
	var err error
	switch refusal := command(); {
	case refusal == nil:
		return // the log has moved on since
	case strings.Contains(refusal.Error(), "pull --replay"):
		err = o.replay(log)
		w.count("replays as advised", 1)
	case strings.Contains(refusal.Error(), "pull first"), strings.Contains(refusal.Error(), "A pull brings"):
		err = o.pull()
		if !o.db.keeps(had.withChunkRowsOf(o.db.tables())) && err == nil {
			w.fail("advice: the pull that was advised has lost a commit or a payload: %v", refusal)
		}
		w.count("pulls as advised", 1)
	default:
		w.fail("advice: a %s gives none: %v", kind, refusal)
	}
	if err == nil {
		err = o.push()
	}
	if err != nil {
		w.fail("advice: it fails after a refused %s: %v", kind, err)
	}
	pushed := o.db.tables()
	o.use(w.oracle.emptyFile())
	err = o.pull()
	if err != nil || !o.db.equalButChunks(pushed) || !pushed.supersedes(log) {
		w.fail("advice: after a refused %s, a clone is at %+v, and the file at %+v: %v", kind, o.db.at, pushed.at, err)
	}
}

func (w *world) newOwner(file *memoryDB) *owner {
	o := &owner{w: w, store: w.decrypted(memory.New(&memory.Options{Now: w.clock(0)})), names: rand.NewChaCha8([32]byte{31: 1})}
	o.use(file.clone())
	for _, meta := range w.listing(nil, false) {
		data, _, err := objectstore.ReadAll(context.Background(), w.inner, meta.Path)
		if err == nil {
			_, err = o.store.Put(context.Background(), meta.Path, objectstore.Bytes(data), nil)
		}
		if err != nil {
			w.fail("%v", err)
		}
	}
	return o
}

func (o *owner) use(db *memoryDB) {
	o.db = db
	o.db.gate = func(context.Context, string) error { return nil }
}

func (o *owner) push() error {
	options := &PushOptions{Workers: 1, Now: o.w.clock(0), random: o.names, compressor: o.w.compressor}
	return newPusher(o.db, options.normalize()).run(context.Background(), o.store)
}

func (o *owner) pull() error {
	return newPuller(o.db, (&PullOptions{Workers: 1}).normalize()).run(context.Background(), o.store)
}

// replay does with rows what [Replay] does with files: a new clone gets the commits after the revision that the
// refusal of a pull names, and the payloads that it lists. Nothing else may be missing in the log.
func (o *owner) replay(log *memoryTables) error {
	err := o.pull()
	diverged, ok := errors.AsType[*DivergedError](err)
	if !ok {
		return err
	}
	old := o.db.tables()
	common := old.commit
	for common != nil && common.record.ID > diverged.Revision {
		common = common.parent
	}
	if !log.commit.follows(common) {
		o.w.fail("advice: a replay after revision %d would lose commits that the log has never had", diverged.Revision)
	}
	o.use(o.w.oracle.emptyFile())
	err = o.pull()
	named := namedBy(old.records)
	for _, p := range old.payloads {
		if slices.Contains(diverged.payloads(), p.Digest) {
			o.db.publish(o.chunksOf(old, p))
		} else if !named[p.Digest] && !log.hasHadContentOf(p) {
			o.w.fail("advice: a replay would lose payload %d, which has no name", p.Row)
		}
	}
	return err
}

func (o *owner) chunksOf(db *memoryTables, p replica.Payload) (chunks [][]byte) {
	for _, entry := range p.Entries {
		i := slices.IndexFunc(db.chunks, func(c replica.Chunk) bool { return c.Row == entry.Chunk })
		chunks = append(chunks, o.db.data[db.chunks[i].Digest])
	}
	return chunks
}

// hasHadContentOf reports whether the tables have a payload's content under any row, or have forgotten that content.
func (t *memoryTables) hasHadContentOf(p replica.Payload) bool {
	all := slices.Clone(t.payloads)
	for f := t.forgot; f != nil; f = f.parent {
		all = append(all, f.payloads...)
	}
	return slices.ContainsFunc(all, func(other replica.Payload) bool { return other.Digest == p.Digest })
}

// emptyFile returns a new file of the oracle's world.
func (o *oracle) emptyFile() *memoryDB { return &memoryDB{data: o.db.data, past: o.db.past} }

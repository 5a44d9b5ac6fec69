package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/internal/seal"
)

// Replica is the database as the rows of its tables, for the packages of this
// module that carry databases to other places, such as bucketdb.
func (db *DB) Replica() *replica.DB {
	const op = "replica"
	return replica.New(replica.Parts{
		Catalog: db.engine.Catalog, Heap: db.engine.Heap, Payloads: db.engine.Payloads, Queue: db.engine.Queue,
		Sealed: db.engine.Container.Keys() != nil,
		Begin: func(ctx context.Context) (context.Context, func(error) error, error) {
			inner, end, err := db.task(ctx)
			if err != nil {
				return nil, nil, withOp(op, err)
			}
			return inner, func(err error) error { return withOp(op, end(err)) }, nil
		},
		ReadOnly: &Error{Status: StatusUnavailable, Code: CodeReadOnly, Op: op, Message: "the database is open read-only"},
	})
}

// Sealing is the database's key, and what opens it, for copies that are to have the same;
// nil when it is not encrypted. It is for the packages of this module.
func (db *DB) Sealing() *container.Sealing { return db.engine.Container.Sealing() }

// NewSealing is the key of something new that is encrypted so, nil for what is plain. It
// is for the packages of this module.
func (e *Encryption) NewSealing() (*container.Sealing, error) { return e.sealing(seal.DefaultCost()) }

// Unseal returns the key of what is encrypted and called name, as Open does with that of
// a file. It is for the packages of this module.
func (e *Encryption) Unseal(name string, slots []seal.Slot) (seal.Key, error) {
	c, err := e.credentials()
	if err != nil {
		return seal.Key{}, err
	}
	key, err := c.Open(slots)
	if coded := keyError(name, err); coded != nil {
		err = coded
	}
	return key, err
}

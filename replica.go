package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/internal/seal"
)

// Replica returns row-level access to the database, for the packages of this module
// that replicate databases, such as bucketdb.
func (db *DB) Replica() *replica.DB {
	const op = "replica"
	return replica.New(replica.Parts{
		Catalog: db.engine.Catalog, Heap: db.engine.Heap, Payloads: db.engine.Payloads, Queue: db.engine.Queue,
		Placed: db.engine.Container.Placed, Sealed: db.engine.Container.Keys() != nil,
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

// Sealing returns the database's key and key slots, for copies that should share them,
// or nil if it is not encrypted. It is for use within this module.
func (db *DB) Sealing() *container.Sealing { return db.engine.Container.Sealing() }

// NewSealing returns the keys for a new database encrypted according to e, or nil for
// an unencrypted one. It is for use within this module.
func (e *Encryption) NewSealing() (*container.Sealing, error) { return e.sealing(seal.DefaultCost()) }

// Unseal unlocks the key of the named encrypted database, as Open does for a file. It
// is for use within this module.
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

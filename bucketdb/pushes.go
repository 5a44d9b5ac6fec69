package bucketdb

import "github.com/stardustdb/stardust"

// Pushes returns the places that a file was pushed to, as far as [RecordPush] noted them: the
// last eight. A name of over 400 bytes may be cut, and a damaged list has only words in its place.
func Pushes(db *stardust.DB) ([]string, error) { return db.Replica().Pushes().Pushes() }

// RecordPush notes in the file, durably, that it is pushed to a place, which should hold no
// credential. It makes no commit, and works on a database that is open read-only, also beside
// a writer, provided that this process may write the file. It is safe for concurrent use.
func RecordPush(db *stardust.DB, place string) error { return db.Replica().Pushes().AddPush(place) }

// ClearPushes empties the list that [Pushes] returns.
func ClearPushes(db *stardust.DB) error { return db.Replica().Pushes().SetPushes(nil) }

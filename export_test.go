package stardust

import "github.com/stardustdb/stardust/internal/engine"

// For the tests of package stardust_test.
var (
	TwoChunks = twoChunks
	DigestOf  = digestOf
)

// SetPace makes the forgets of a holder take steps of about so many rows, and call a function before each.
func SetPace(db *DB, rows int, beforeStep func()) {
	db.engine().Pace = engine.Pace{StepRows: rows, BeforeStep: beforeStep}
}

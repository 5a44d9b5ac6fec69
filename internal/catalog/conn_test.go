package catalog

import (
	"testing"

	"github.com/ncruces/go-sqlite3"
)

// SQLite's planner may look at the values that are bound, and then compiles the statement
// again for each call, which takes ten times as long as running it.
func TestLookupsAreCompiledOnce(t *testing.T) {
	err := openTest(t).Read(t.Context(), Live, func(v *View) error {
		for parent := range int64(4) {
			for _, at := range []int64{Live, 1} {
				if _, _, err := (&View{v.conn, at}).Child(parent, "name"); err != nil {
					return err
				}
			}
		}
		for query, s := range v.conn.stmts {
			if n := s.Status(sqlite3.STMTSTATUS_REPREPARE, false); n > 0 {
				t.Errorf("compiled %d more times: %s", n, query)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

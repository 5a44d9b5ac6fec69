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

func TestAReadWaitsForAnIndexThatItCannotWrite(t *testing.T) {
	refusals := []error{sqlite3.READONLY_RECOVERY, sqlite3.READONLY_CANTINIT}
	refuse := func(ctx sqlite3.Context, args ...sqlite3.Value) {
		if len(refusals) == 0 {
			ctx.ResultValue(args[0])
			return
		}
		ctx.ResultError(refusals[0])
		refusals = refusals[1:]
	}
	read(t, openTest(t), Live, func(v *View) error {
		if err := v.conn.sq.CreateFunction("refuse", 1, 0, refuse); err != nil {
			return err
		}
		got, err := v.conn.number(`SELECT refuse(?)`, int64(7))
		if got != 7 {
			t.Errorf("got %d", got)
		}
		return err
	})
}

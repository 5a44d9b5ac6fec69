package access

import (
	"reflect"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust"
)

// SQLiteSteps returns how many instructions SQLite has run for a database's statements since the last call. It runs
// about ten for each row that it visits, so the number measures work without a clock. No call may be in progress.
func SQLiteSteps(db *stardust.DB) (steps int) {
	tables := reflect.ValueOf(Engine(db).Catalog).Elem()
	connections := []reflect.Value{tables.FieldByName("lookupConn").FieldByName("conn")}
	for _, pool := range []string{"readers", "writer"} {
		idle := tables.FieldByName(pool).Elem().FieldByName("idle")
		for i := range idle.Len() {
			connections = append(connections, idle.Index(i))
		}
	}
	for _, connection := range connections {
		if connection.IsNil() {
			continue
		}
		for statement := range (*sqlite3.Conn)(connection.Elem().FieldByName("sqlite").UnsafePointer()).Stmts() {
			steps += statement.Status(sqlite3.STMTSTATUS_VM_STEP, true)
		}
	}
	return steps
}

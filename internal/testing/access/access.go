// Package access lets the tests of apitest reach what package stardust does not export:
// a database's engine, and the options that show and break what goes to the disk.
//
// It finds those fields by reflection, so that the product needs no export, global or init for its tests.
package access

import (
	"fmt"
	"reflect"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// Engine returns the engine that the database's new calls use.
func Engine(db *stardust.DB) *engine.Engine { return (*core.DB)(db).Engine() }

// SetHook shows every change to the hook on its way to the disk. Nil removes the hook.
func SetHook[Options stardust.Options | stardust.RepairOptions](o *Options, hook container.Hook) {
	*field[container.Hook](o, "fileOpHook") = hook
}

// WatchNonces shows every nonce that something is encrypted with.
func WatchNonces(o *stardust.Options, watch seal.Watch) {
	*field[seal.Watch](o, "nonceObserver") = watch
}

// CheapenKeys makes new passphrases quick to try.
func CheapenKeys(o *stardust.Options) { *field[bool](o, "usesCheapKeyDerivation") = true }

// field returns the address of a struct's field. It panics unless there is one of that name and type.
func field[Field, Struct any](of *Struct, name string) *Field {
	found := reflect.ValueOf(of).Elem().FieldByName(name)
	if !found.IsValid() || found.Type() != reflect.TypeFor[Field]() {
		panic(fmt.Sprintf("access: %T has no field %s of type %v", of, name, reflect.TypeFor[Field]()))
	}
	return (*Field)(found.Addr().UnsafePointer())
}

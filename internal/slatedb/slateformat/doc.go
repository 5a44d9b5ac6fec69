// Package slateformat reads the metadata of SlateDB databases.
//
//   - A [Manifest] is one version of a database's state. It references SSTs
//     through an [SSTView] each, holds [Checkpoint]s on earlier manifests, and
//     may borrow SSTs from an [ExternalDB].
//   - A [Compactions] object lists compaction jobs and what they have written.
//   - A [Name] is the path of an object, taken apart; a [Resolver] finds the
//     owner of an SST, and a [Locator] its path.
//
// Objects are decoded by [DecodeManifest] and [DecodeCompactions], which accept
// hostile bytes, from a schema of the fields that this package uses. The code
// in internal/slatedb/fb is generated from it ("make generate"). A newer SlateDB's
// additional fields are ignored.
//
// The tests that decode recorded databases are in package slatedb, whose policies are tested on the same records.
package slateformat

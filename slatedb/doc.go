// Package slatedb has the policies with which a mirror keeps the SSTs of SlateDB databases on the local disk.
//
//   - A [Policy] tells a mirror which objects of one database to keep. It routes
//     each call by the [CallTag] in the call's options.
//   - A [MultiPolicy] gives a Policy to each database of a [Selection].
//
// A policy learns which SSTs a database needs from the database's [Manifest].
package slatedb

// Package open opens databases and stores as a command line's flags say, with the rules for
// keys, replicas and missing files. It knows no command.
//
//   - An [Opener] has the flags, and the terminal at which it asks and tells.
//   - A [Session] is an open database with the view that a command works on.
//   - A [Remote] is where push, clone and pull find the other database: a file or a store.
package open

// Package holder connects the process that has a database open for writing, its holder, with
// guests: other processes that want to write, too.
//
// The two meet on a Unix socket whose name the holder announces by a lock on the file, and each
// proves by another lock that it may write the file and has its key. A connection then carries
// any number of [Call]s at once. What their messages mean is the engine's matter.
package holder

// Package commit performs all writes to the catalog. One goroutine runs the writes of a database one after the
// other. Writes that wait at the same time share one durable commit.
//
// The main types:
//
//   - A [Queue] runs writes. [Queue.Hold] suspends it.
//   - A [Write] is a function that waits in the queue.
//   - A [Turn] is the write lock of a transaction. It keeps all other writes out of the queue until its own commit.
//   - A [Plan] is the argument of a Write's function. It sees the state after all earlier writes, and collects
//     facts or refuses the write. The facts are applied only after the function returns.
//   - An [Edit] is one change of the tree, or one precondition, as plain data. [Plan.Apply] plans a list of edits.
//     Every write to the tree, except an import, is such a list.
//
// A write that would break the tree's rules fails with a [tree.RefusedError].
package commit

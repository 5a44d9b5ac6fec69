// Package commit writes the catalog: one goroutine runs the writes of a
// database one after the other, and those that wait at the same time share one
// durable commit.
//
// Its nouns:
//
//   - A [Queue] runs writes. [Queue.Hold] keeps it from doing so.
//   - A [Write] is a function that waits in the queue.
//   - A [Turn] keeps all other writes out of the queue, until its own commit.
//   - A [Plan] is what such a function works on: it sees the state after all
//     earlier writes, collects facts or refuses, and changes nothing until it
//     is done.
//   - An [Edit] is one change of the tree, or one condition, as a value. [Plan.Apply] plans a list
//     of them. All writes of the tree but imports are such lists.
//
// A plan that the tree's rules refuse returns a [tree.RefusedError].
package commit

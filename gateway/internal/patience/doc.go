// Package patience lets many clients share a database's memory: requests wait for
// their turn instead of failing when the budget has no room just then.
//
// There are two nouns. [Lanes] are slots for large uploads under way: a small body, or
// one that has only begun, needs none, and one that is too slow loses its slot when
// others wait. A [Reader] reads a payload and waits when its next chunk finds no room;
// it holds no chunk while its client takes the bytes.
package patience

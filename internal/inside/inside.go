// Package inside gives the packages of this module what the root package does not export to programs.
//
// A type of the root package embeds a [Door]. The door's type argument is an unexported type that has the
// further methods:
//
//	tags, err := inside.Of(batch).Tags()
//
// Programs cannot import this package, so those methods are no part of any release's promises.
package inside

// Door marks a type that has further methods on T. It has no size and no exported method.
type Door[T any] struct{}

//lint:ignore U1000 Of calls it through a constraint
func (Door[T]) zero() (methods T) { return methods }

// Of returns the further methods of a value whose type embeds a [Door].
func Of[Owner interface{ zero() T }, T interface{ For(Owner) T }](owner Owner) T {
	return owner.zero().For(owner)
}

// Functions returns the further methods of a type, for a caller that has no value of it. Only the methods that
// say so may be called.
func Functions[Owner interface{ zero() T }, T any]() (methods T) { return methods }

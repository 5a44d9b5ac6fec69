package status

// RoomError explains the error of a full disk, where a user could not guess how much room is missing.
type RoomError struct {
	Need string // a clause that says what needs how much room
	Err  error
}

// Error implements error.
func (e *RoomError) Error() string { return e.Need + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *RoomError) Unwrap() error { return e.Err }

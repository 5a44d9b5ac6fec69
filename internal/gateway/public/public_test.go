package public_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/gateway/public"
)

func TestTheCauseOfAFailureIsForTheLog(t *testing.T) {
	cause := errors.New("https://bucket.example/planted")
	for _, err := range []error{
		cause,
		&stardust.Error{Status: stardust.StatusIO, Err: cause},
		&stardust.Error{Status: stardust.StatusIO, Message: cause.Error()},
		&stardust.Error{Status: stardust.StatusIO, Code: "unknown_outcome", Message: "check", Err: cause},
		&stardust.Error{Status: stardust.StatusEvaluationFailed, Message: cause.Error()},
		&stardust.Error{Status: stardust.StatusUnavailable, Code: stardust.CodeNotLocal, Message: cause.Error()},
		&stardust.Error{Status: stardust.StatusConflict, Err: cause},
		fmt.Errorf("%w: %w", cause, &stardust.Error{Status: stardust.StatusIO}),
	} {
		if message, withheld := public.Message(&grant.Grant{}, err); strings.Contains(message, "planted") || !withheld {
			t.Errorf("%v: %s, %v", err, message, withheld)
		}
	}
}

// Otherwise a client could guess the names above its root.
func TestANameThatLooksLikeTheRootStaysAsItIs(t *testing.T) {
	err := &stardust.Error{Status: stardust.StatusInvalidArgument, Message: `name: "/home/ann" contains "/" or NUL`}
	if message, withheld := public.Message(&grant.Grant{Root: "home/ann"}, err); message != err.Error() || withheld {
		t.Errorf("%s, %v", message, withheld)
	}
}

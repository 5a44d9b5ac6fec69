package need

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// A test says with these directives how it is run. The Makefile finds them with tools/marked, so
// the test itself must call them, not a helper of it.

// Variables that the Makefile sets for some of its runs.
const (
	// LongVariable asks for all seeds, trials and crash images, which may take hours.
	LongVariable = "STARDUST_LONG"
	// ReleaseVariable lets the tests run that call [BeforeRelease].
	ReleaseVariable = "STARDUST_RELEASE"
	// EncryptedVariable asks tests to make their files and buckets encrypted.
	EncryptedVariable = "STARDUST_ENCRYPTED"
	// RoleVariable asks the API's tests to open their databases as a "guest", or as the "successor" of a holder.
	RoleVariable = "STARDUST_ROLE"
	// ForRootVariable names the file in which tools/asuser collects the tests for root.
	ForRootVariable = "STARDUST_FOR_ROOT"
	// ShortenedVariable names the file in which tools/asuser collects the tests that a short run has not run whole.
	ShortenedVariable = "STARDUST_SHORTENED"
)

// NoRace marks a test that the race detector would only slow down: one goroutine's
// arithmetic, a simulation with its own schedule, or many bytes on paths that other tests
// run watched. "make ci" runs it only without the detector, and "make test" leaves it out.
func NoRace(testing.TB) {}

// BeforeRelease skips a test that takes too long for every change, unless [ReleaseVariable] or
// [LongVariable] is set. "make release-check" runs it.
func BeforeRelease(t testing.TB) {
	t.Helper()
	if os.Getenv(ReleaseVariable) == "" && os.Getenv(LongVariable) == "" {
		t.Skip("belongs to make release-check; " + ReleaseVariable + "=1 runs it")
	}
}

// Long marks a test that does much more under [LongVariable]. "make long" runs it so.
func Long(testing.TB) {}

// Identity is the age identity that opens the files of tests under [EncryptedVariable].
const Identity = "AGE-SECRET-KEY-1GQ9778VQXMMJVE8SK7J6VT8UJ4HDQAJUVSFCWCM02D8GEWQ72PVQ2Y5J33"

// AlsoEncrypted marks a test that "make release-check" runs again under [EncryptedVariable].
func AlsoEncrypted(testing.TB) {}

// Also32Bit marks a test that "make release-check" runs again as a 32-bit program.
func Also32Bit(testing.TB) {}

// AlsoAsRoot marks a test that checks more as root. When root runs "make ci", tests run as
// an ordinary user, and this one then runs again.
func AlsoAsRoot(t testing.TB) {
	t.Helper()
	addToList(t, ForRootVariable)
}

// Short is testing.Short. It notes that the test does less in a short run, so that "make ci" runs the test again.
// A helper may call it.
func Short(t testing.TB) bool {
	t.Helper()
	addToList(t, ShortenedVariable)
	return testing.Short() //nolint:forbidigo // all others ask here
}

// addToList appends the name of a test's top level to the file that a variable names, if it names one.
func addToList(t testing.TB, variable string) {
	t.Helper()
	list := os.Getenv(variable)
	if list == "" {
		return
	}
	f, err := os.OpenFile(list, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	test, _, _ := strings.Cut(t.Name(), "/")
	if _, err := fmt.Fprintln(f, test); err != nil {
		t.Fatal(err)
	}
}

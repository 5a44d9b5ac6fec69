// Command needs checks the machine for the tests' prerequisites, and prints which are
// missing and what goes untested as a result:
//
//	go run ./tools/needs        # everything, as a summary; fails for a program that STARDUST_WITHOUT does not excuse
//	go run ./tools/needs 386    # one thing: fails when it is absent
package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/stardustdb/stardust/internal/testing/need"
)

func main() {
	for _, name := range os.Args[1:] {
		if err := need.Here(need.Thing(name)); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	if len(os.Args) > 1 {
		return
	}
	missing := summary()
	if missing != nil {
		excused := strings.TrimPrefix(os.Getenv(need.WithoutVariable)+","+strings.Join(missing, ","), ",")
		fmt.Printf("FAIL: programs are missing; install them, or go without their tests: %s=%q\n", need.WithoutVariable, excused)
		os.Exit(1)
	}
}

// summary prints what is absent, and returns the programs among it that are not excused.
func summary() (missing []string) {
	answers, absent := need.All(), 0
	for _, answer := range answers {
		if answer.Missing() {
			missing = append(missing, string(answer.Thing))
		}
		// Root's tests run as an ordinary user too: see tools/asuser.
		if answer.Absent != nil && (answer.Thing != need.Ordinary || os.Geteuid() != 0) {
			absent++
			fmt.Printf("ABSENT  %v\n        not tested: %s\n", answer.Absent, answer.Loses)
		}
	}
	fmt.Printf("of %d things that tests ask for, %d are here and %d absent\n", len(answers), len(answers)-absent, absent)
	return missing
}

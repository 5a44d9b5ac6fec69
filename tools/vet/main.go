// Command vet runs the checks of "go vet" on source alone. "go vet" first compiles every
// dependency, which for another system takes minutes and serves nothing else.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() {
	multichecker.Main(vet.Suite...)
}

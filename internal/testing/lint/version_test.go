package lint

import (
	"os"
	"regexp"
	"testing"

	"github.com/stardustdb/stardust/internal/base/release"
)

func TestManifestsHaveTheOneVersion(t *testing.T) {
	ours := regexp.MustCompile(`name"?(?::| =) "stardust(?:db|-client|-mirror)",?\s+"?version"?(?::| =) "([^"]*)"`)
	for _, manifest := range []string{
		"bindings/node/package.json", "bindings/node/package-lock.json", "client/typescript/package.json", "client/typescript/package-lock.json",
		"bindings/rust/Cargo.toml", "bindings/rust/Cargo.lock", "bench/rust/Cargo.lock",
	} {
		text, err := os.ReadFile("../../../" + manifest)
		copies := ours.FindAllSubmatch(text, -1)
		if len(copies) == 0 {
			t.Errorf("%s has no version: %v", manifest, err)
		}
		for _, found := range copies {
			if string(found[1]) != release.Version {
				t.Errorf("%s has %s: run tools/version.sh %s", manifest, found[1], release.Version)
			}
		}
	}
}

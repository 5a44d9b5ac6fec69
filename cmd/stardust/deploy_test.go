package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The commands and flags used in deploy/ exist.
func TestWhatIsDeployedCanBeStarted(t *testing.T) {
	read := func(name, line string) string {
		text, err := os.ReadFile(filepath.Join("..", "..", "deploy", name))
		if err != nil {
			t.Fatal(err)
		}
		match := regexp.MustCompile(`(?m)^` + line + `(.*)$`).FindSubmatch(text)
		if match == nil {
			t.Fatalf("%s has no line %s", name, line)
		}
		return string(match[1])
	}
	var image []string
	if err := json.Unmarshal([]byte(read("Containerfile", "CMD ")), &image); err != nil {
		t.Fatal(err)
	}
	for name, args := range map[string][]string{"the image": image, "the unit": strings.Fields(read("stardust.service", "ExecStart=/usr/local/bin/stardust "))} {
		serve := newServeCommand(newEnv())
		if err := serve.ParseFlags(args[1:]); err != nil || args[0] != "serve" || len(serve.Flags().Args()) != 1 {
			t.Errorf("%s: %q: %v", name, args, err)
		}
	}
}

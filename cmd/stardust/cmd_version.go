package main

import (
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/internal/base/release"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// buildInfo describes this binary, for the version command.
type buildInfo struct {
	Version  string `json:"version"`
	Revision string `json:"revision,omitempty"`
	Time     string `json:"time,omitempty"`
	Modified bool   `json:"modified,omitempty"`
	Format   int    `json:"format"` // the newest file format that this program reads and writes
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func newVersionCommand(e *cli.Env) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Show version information",
		Example: `  stardust version`,
		Args:    cli.RequireArguments(0, 0),
		RunE: func(*cobra.Command, []string) error {
			if asJSON {
				return e.PrintJSON(currentBuildInfo())
			}
			printVersion(e)
			return nil
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteNothing),
	}
	cli.AddJSONFlag(cmd, &asJSON)
	return cmd
}

func printVersion(e *cli.Env) {
	b := currentBuildInfo()
	e.Printf("stardust %s\n", b.Version)
	if b.Revision != "" {
		changed := ""
		if b.Modified {
			changed = ", with changes"
		}
		e.Printf("revision %s (%s%s)\n", b.Revision, b.Time, changed)
	}
	e.Printf("format   %d\n", b.Format)
	e.Printf("go       %s %s\n", b.Go, b.Platform)
}

// currentBuildInfo returns this binary's version, with the source revision that the Go toolchain recorded.
func currentBuildInfo() buildInfo {
	b := buildInfo{Version: "v" + release.Version, Format: container.FormatVersion, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	buildInfo, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	for _, s := range buildInfo.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Revision = s.Value
		case "vcs.time":
			b.Time = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	return b
}

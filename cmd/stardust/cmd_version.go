package main

import (
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/internal/base/release"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// build says which program this is.
type build struct {
	Version  string `json:"version"`
	Revision string `json:"revision,omitempty"`
	Time     string `json:"time,omitempty"`
	Modified bool   `json:"modified,omitempty"`
	Format   int    `json:"format"` // the newest file format that this program reads and writes
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func newVersionCommand(e *env) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Show version information",
		Example: `  stardust version`,
		Args:    arguments(0, 0),
		RunE: func(*cobra.Command, []string) error {
			b := thisBuild()
			if asJSON {
				return e.PrintJSON(b)
			}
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
			return nil
		},
		ValidArgsFunction: complete(e, completeNothing),
	}
	jsonFlag(cmd, &asJSON)
	return cmd
}

// thisBuild adds to the version what the Go toolchain noted of the checkout.
func thisBuild() build {
	b := build{Version: "v" + release.Version, Format: container.FormatVersion, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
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

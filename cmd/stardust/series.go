package main

import (
	"errors"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/db/retain"
)

// checkSeries refuses a --series that no job may have, with a list of those that the database has.
func checkSeries(e *cli.Env, cmd *cobra.Command, args []string) error {
	flag := cmd.Flags().Lookup("series")
	if flag == nil || !flag.Changed {
		return nil
	}
	bad := retain.CheckName(flag.Value.String())
	if cmd.Name() == "forget" {
		bad = errors.New("forget applies its rules to every series; --in limits them to a path, and --end-series ends one")
	}
	if bad == nil {
		return nil
	}
	var ids []string
	_ = e.Read(cmd.Context(), args[0], nil, func(s *open.Session) error { // on failure the message just lacks the list
		all, err := s.DB.Series(cmd.Context(), nil)
		for i := range all {
			ids = append(ids, strconv.Quote(all[i].ID))
		}
		return err
	})
	if ids == nil {
		return ui.Usagef("--series: %v", bad)
	}
	return ui.Usagef("--series: %v; the series are %s", bad, strings.Join(ids, ", "))
}

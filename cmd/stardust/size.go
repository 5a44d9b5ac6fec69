package main

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// sizes says how a listing prints numbers of bytes: for people on a terminal,
// in full in a pipe, or as the flags say.
type sizes struct{ bytes, human bool }

func (s *sizes) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.bytes, "bytes", false, "print sizes in bytes (the default in a pipe)")
	short := ""
	if cmd.GroupID == groupLook { // as in ls -lh; where a command changes things, -h must stay help
		short = "h"
		cmd.Flags().Bool("help", false, "help for "+cmd.Name())
	}
	cmd.Flags().BoolVarP(&s.human, "human", short, false, "print sizes as KiB, MiB and so on (the default on a terminal)")
	cmd.MarkFlagsMutuallyExclusive("bytes", "human")
}

// format returns a size as the flags and the terminal want it.
func (s *sizes) format(e *env, n int64) string {
	if s.human || e.OutTerminal && !s.bytes {
		return ui.Size(n)
	}
	return strconv.FormatInt(n, 10)
}

// phrase returns a size for a sentence, with its unit: in full only when the flags
// ask for that.
func (s *sizes) phrase(n int64) string {
	if s.bytes {
		return strconv.FormatInt(n, 10) + " B"
	}
	return ui.Size(n)
}

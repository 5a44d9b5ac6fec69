package transfer

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/internal/db/core"
)

// jobFlags say which series a command's run belongs to.
type jobFlags struct {
	host   string
	series string
}

func (j *jobFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&j.host, "host", "", "record this `name` in place of the host name; forget counts each host's backups separately")
	cmd.Flags().StringVar(&j.series, "series", "", "give the job this `name`; forget counts runs with one name together, whatever their host and destination")
}

// runOptions returns the options of a command's run, with the host and series from the flags.
func (j *jobFlags) runOptions(command string, destinations ...string) *core.RunOptions {
	return &core.RunOptions{Command: command, Host: j.host, Series: j.series, Destinations: destinations}
}

package transfer

import (
	"context"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/nodes"
)

// checkSecondSource refuses "import FILE DIR PATH" if PATH was probably meant as a second source, as for tar: it names
// something else on the local disk, and in the database either nothing, or the backup of just that. A DIR that ends in PATH,
// as /mnt/snapshot/home ends in /home, is a copy of that.
func (im *importFlags) checkSecondSource(ctx context.Context, e *cli.Env, file, dir, path string) error {
	source, errSource := os.Stat(dir)
	other, errOther := os.Stat(path)
	if errSource != nil || errOther != nil || os.SameFile(source, other) || cli.CleanPath(path) == "" || cli.CheckNotDirectory(e, file) != nil {
		return nil
	}
	if full, _ := filepath.Abs(dir); filepath.IsAbs(path) && strings.HasSuffix(full, filepath.Clean(path)) {
		return nil
	}
	return e.ReadOrNothing(ctx, file, func(s *open.Session) error {
		destination := cli.AbsolutePath(cli.CleanPath(path))
		var remedy string
		switch _, err := nodes.Resolve(s.Tree, destination); {
		case cli.IsMissing(err):
			remedy = "first run " + ui.Command("mkdir", "-p", open.Redacted(file), destination)
		case im.job.series == "" && isLastSource(ctx, s, path, destination):
			remedy = "add --series NAME"
		default:
			return nil // the import reports any other error
		}
		return ui.Usagef("%s would be stored as %s, and the local %s would not be imported; to import both, add --into /; if %[2]s is where it should go, %[4]s",
			ui.Quote(dir), ui.Quote(destination), ui.Quote(path), remedy)
	})
}

// isLastSource reports whether the last import into a destination came from a local path.
func isLastSource(ctx context.Context, s *open.Session, local, destination string) bool {
	name := (&tree.RunInfo{Destinations: []string{destination}}).Attributes()[0]
	mark, _ := (*core.DB)(s.DB).Replica().Annotation(ctx, name, math.MaxInt64) // the import reports damage
	run, errRun := tree.ParseRunInfo(mark.Value)
	full, errFull := filepath.Abs(local)
	return errRun == nil && errFull == nil && run.AllOrigins()[retain.PathKey(destination)].Source == retain.PathKey(localname.Stored(full))
}

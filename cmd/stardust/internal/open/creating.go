package open

import (
	"fmt"
	"os"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
)

// MayCreate is called before a missing database is made.
func (o *Opener) MayCreate(name string) error {
	if o.NoCreate {
		return fmt.Errorf("%s: no such database, and --no-create makes none", ui.Quote(name))
	}
	return nil
}

// CheckNewPath refuses to make a local file or directory whose name was probably meant as
// another place, such as user@host:dir.
func CheckNewPath(path string) error {
	if _, err := os.Lstat(path); err == nil {
		return nil
	}
	return checkLocal(path)
}

// checkLocal is CheckNewPath, whether or not something has that name.
func checkLocal(path string) error {
	if err := parse.LocalPath(path); err != nil {
		return ui.Usagef("%s %w", ui.Quote(Redacted(path)), err)
	}
	return nil
}

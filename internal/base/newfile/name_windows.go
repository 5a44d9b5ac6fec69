package newfile

import "github.com/stardustdb/stardust/internal/base/system"

func name(from, to string) error { return system.RenameNew(from, to) }

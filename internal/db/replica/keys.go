package replica

import (
	"context"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// settingRemovedKeys lists the fingerprints of the key slots that were removed from this file.
const settingRemovedKeys = "removed_keys"

// RemovedKeys returns what RecordRemovedKeys has noted. It tells a slot in a bucket that this
// file has given up from one that another machine added.
func (d *DB) RemovedKeys(ctx context.Context) (fingerprints []string, err error) {
	err = d.read(ctx, func(v *catalog.View) error {
		list, err := v.Setting(settingRemovedKeys)
		fingerprints = strings.Fields(list)
		return err
	})
	return fingerprints, err
}

// RecordRemovedKeys records, durably, that key slots are being removed from the file.
func (d *DB) RecordRemovedKeys(ctx context.Context, fingerprints ...string) error {
	if len(fingerprints) == 0 {
		return nil
	}
	return d.aside(ctx, false, func(tx *catalog.Tx) error {
		list, err := tx.Setting(settingRemovedKeys)
		if err != nil {
			return err
		}
		all := append(strings.Fields(list), fingerprints...)
		slices.Sort(all)
		return tx.SetSetting(settingRemovedKeys, strings.Join(slices.Compact(all), " "))
	})
}

package engine

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// The values of catalog.SettingCompression.
const (
	compressionNone    = "none"
	compressionZstd    = "zstd"
	defaultCompression = compressionZstd // of new files
)

// Compression returns the compression used for a file's new chunks. Files that predate
// the setting use none.
func Compression(v *catalog.View) (string, error) {
	value, err := v.Setting(catalog.SettingCompression)
	if err != nil || value == "" {
		return compressionNone, err
	}
	return value, nil
}

func setCompression(value string) func(*catalog.Tx) error {
	return func(tx *catalog.Tx) error { return tx.SetSetting(catalog.SettingCompression, value) }
}

// compress turns compression on if the options ask for it, or else the file's setting
// does. What the options say becomes the setting.
func (e *Engine) compress(ctx context.Context, setting string) error {
	if want := e.options.Compression; want != "" && want != setting {
		if err := e.Catalog.Write(ctx, setCompression(want)); err != nil {
			return err
		}
		setting = want
	}
	if setting != compressionZstd {
		return nil // none, or one that a newer version knows
	}
	return e.Payloads.Compress()
}

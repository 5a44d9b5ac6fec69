package open

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// certificate is a server's chain and private key. The files are compared by their content, since a
// renewal may keep their times, or swap a link above them.
type certificate struct {
	files, texts [2]string // the paths and contents of the chain and the key
	current      atomic.Pointer[tls.Certificate]
}

// TLS returns a server's configuration, which follows the PEM files of a chain and its key until stop
// is called. It is nil if no file is named.
func (o *Opener) TLS(ctx context.Context, chainFile, keyFile string) (config *tls.Config, stop func(), err error) {
	if chainFile == "" {
		return nil, func() {}, nil
	}
	c := &certificate{files: [2]string{chainFile, keyFile}}
	if _, err := c.load(); err != nil {
		return nil, nil, ui.About("the TLS certificate", err)
	}
	var last error
	stop = runEvery(ctx, time.Second, func(context.Context) {
		renewed, err := c.load()
		isTold := err != nil && last != nil && err.Error() == last.Error()
		last = err
		if renewed {
			o.ServiceLogger().Info("the TLS certificate is renewed", "file", chainFile)
		} else if err != nil && !isTold {
			o.ServiceLogger().Warn("the new TLS certificate cannot be used, so the old one stays", "file", chainFile, "error", err)
		}
	})
	get := func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.current.Load(), nil }
	return &tls.Config{GetCertificate: get, MinVersion: tls.VersionTLS12}, stop, nil
}

// load reads the files, and reports whether they had a new certificate.
func (c *certificate) load() (bool, error) {
	texts, again := c.texts, c.current.Load() != nil
	for i, file := range c.files {
		info, err := os.Stat(file)
		if again && err == nil && !info.Mode().IsRegular() {
			continue // a pipe can be read only once
		}
		texts[i], err = readKeyFile(file)
		if err != nil {
			return false, err
		}
	}
	if texts == c.texts {
		return false, nil
	}
	// Each PEM block has four runs of dashes. X509KeyPair skips an unfinished one.
	if again && strings.Count(texts[0], "-----") < 4*strings.Count("\n"+texts[0], "\n-----B") {
		return false, errors.New("the chain ends within a certificate")
	}
	pair, err := tls.X509KeyPair([]byte(texts[0]), []byte(texts[1]))
	if err != nil {
		return false, err
	}
	c.texts = texts
	c.current.Store(&pair)
	return true, nil
}

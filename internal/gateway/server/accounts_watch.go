package server

import (
	"context"
	"encoding/xml"
	"net/http"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/accounts"
)

// watchEvery is how often a server looks at its accounts when no request does.
const watchEvery = time.Second

// unreadableMessage is what clients are told. The cause is only logged, since it may quote the file.
const unreadableMessage = "the server cannot read its accounts, so it lets nobody in; its log says why"

// accountsError returns why the site lets nobody in, or nil; see [accounts.File.Err].
func (s *Site) accountsError() error {
	if s.options.Accounts == nil {
		return nil
	}
	return s.options.Accounts.Err(s.options.Now())
}

// refuseIfUnreadable answers a request, and returns true, while the accounts cannot be read. Its status of 503
// tells clients that their credentials may be right, so they try again.
func (s *Site) refuseIfUnreadable(w http.ResponseWriter, r *http.Request) bool {
	switch {
	case s.accountsError() == nil:
		return false
	case s.isS3(r):
		w.Header().Set("Content-Type", "application/xml")
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = w.Write([]byte(xml.Header + "<Error><Code>ServiceUnavailable</Code><Message>" + unreadableMessage + "</Message></Error>"))
	default:
		s.refuse(w, r, http.StatusServiceUnavailable, "accounts_unreadable", unreadableMessage)
	}
	return true
}

// watchAccounts logs when accounts stop being readable, and when they are back, until ctx ends. It also notes the
// new ID of a database that gets its first commit.
func (s *Server) watchAccounts(ctx context.Context) {
	ticker := time.NewTicker(watchEvery)
	defer ticker.Stop()
	logged := make(map[*accounts.File]string) // sites may share a file
	for {
		for _, site := range s.sites {
			site.noteDatabase()
			switch file, err := site.options.Accounts, site.accountsError(); {
			case err != nil && err.Error() != logged[file]:
				s.options.Logger.Error("refusing all logins and links until the accounts file can be read", "error", err)
				logged[file] = err.Error()
			case err == nil && logged[file] != "":
				s.options.Logger.Warn("the accounts file can be read again")
				delete(logged, file)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

package redact

import (
	"errors"
	"net/url"
	"slices"
	"strings"
	"sync"
)

const (
	// minSecret is the length in bytes below which a secret cannot be told from other words.
	minSecret = 8
	// maxSecrets bounds how many are remembered, since tokens are renewed for ever.
	maxSecrets = 32
)

// Secrets are the credentials in use, which a server or a library may repeat in an error.
// The zero value has none. It may be used concurrently.
type Secrets struct {
	mu    sync.Mutex
	known []string // the oldest first
}

// Add remembers credentials, also as a query spells them.
func (s *Secrets) Add(secrets ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, secret := range secrets {
		secret = strings.TrimSpace(secret)
		if len(secret) < minSecret || slices.Contains(s.known, secret) {
			continue
		}
		s.known = append(s.known, secret, url.QueryEscape(secret))
	}
	s.known = s.known[max(0, len(s.known)-maxSecrets):]
}

// text is [Text] that also hides the secrets.
func (s *Secrets) text(message string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, secret := range s.known {
		message = strings.ReplaceAll(message, secret, hidden)
	}
	return Text(message)
}

// Hide returns an error whose text has neither the secrets nor credentials in URLs. It wraps
// err, which is returned itself if it is nil or has nothing to hide.
func (s *Secrets) Hide(err error) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	if shown := s.text(text); shown != text {
		return &hiddenError{shown, err, s}
	}
	return err
}

type hiddenError struct {
	text    string
	err     error
	secrets *Secrets
}

func (h *hiddenError) Error() string { return h.text }
func (h *hiddenError) Unwrap() error { return h.err }

// Detail hides in a text that was taken from within an error what [Secrets.Hide] hid in that.
func Detail(err error, text string) string {
	if h, ok := errors.AsType[*hiddenError](err); ok {
		return h.secrets.text(text)
	}
	return text
}

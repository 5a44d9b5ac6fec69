package accounts

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/windows"
)

func TestAccountsAreReadOnceAnotherProgramLetsGoOfThem(t *testing.T) {
	path := filepath.Join(t.TempDir(), "accounts")
	if err := os.WriteFile(path, []byte(`{"users": [{"name": "ada"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	const sharedWithNobody = 0
	held, err := windows.CreateFile(windows.StringToUTF16Ptr(path), windows.GENERIC_READ, sharedWithNobody, nil, windows.OPEN_EXISTING, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(100*time.Millisecond, func() { _ = windows.CloseHandle(held) })
	f, err := Open(path, false)
	if err != nil || len(f.Users()) != 1 {
		t.Fatalf("users %v, error %v", f.Users(), err)
	}
}

package need

import "golang.org/x/sys/windows"

// UnderWine reports whether this program for Windows runs under Wine.
func UnderWine() bool {
	return windows.NewLazySystemDLL("ntdll.dll").NewProc("wine_get_version").Find() == nil
}

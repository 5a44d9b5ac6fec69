// Package packages installs what tools/release.sh has built, as a user does who has neither Go nor a compiler.
// STARDUST_DIST names the release's directory; without it the tests are skipped. "make packages" does both.
package packages

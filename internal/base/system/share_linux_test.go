package system

import "testing"

func TestAMountsOptionsSayWhereItsLocksAre(t *testing.T) {
	for mount, reach := range map[string]bool{
		"nfs4 nas:/x rw,local_lock=none":      true,
		"nfs nas:/x rw,nolock,local_lock=all": false,
		"cifs //nas/x rw":                     true,
		"cifs //nas/x rw,nobrl":               false,
		"fuseblk /dev/sdb1 rw":                true,
		"fuse.sshfs nas:/x rw":                false,
		"virtiofs host rw":                    false,
	} {
		table := "1 0 0:4 / / rw - nfs4 other:/ rw\n2 1 0:44 / /mnt rw shared:1 - " + mount + "\n"
		if locksReachAll(table, "0:44") != reach {
			t.Errorf("%s: want %v", mount, reach)
		}
	}
}

func TestADirectoryThatCannotBeSyncedIsNoError(t *testing.T) {
	want(t, SyncDir("/proc"), nil) // which answers EINVAL
}

func TestAMountsOptionsSayWhetherItsLocksStopWrites(t *testing.T) {
	for mount, stop := range map[string]bool{
		"cifs //nas/x rw,nounix":         true,
		"smb3 //nas/x rw":                true,
		"cifs //nas/x rw,nounix,nobrl":   false,
		"cifs //nas/x rw,unix":           false,
		"cifs //nas/x rw,unix,forcemand": true,
		"nfs4 nas:/x rw":                 false,
	} {
		if locksStopWrites("2 1 0:44 / /mnt rw - "+mount+"\n", "0:44") != stop {
			t.Errorf("%s: want %v", mount, stop)
		}
	}
}

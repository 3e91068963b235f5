// Package groups tests locks, groups and standbys with clients that are processes, because only those
// can be stopped and killed. The servers are processes, too.
//
//	make fencing    100 rounds of SIGSTOP for the holder of a lock
//	make takeover   how long a standby needs after SIGKILL and SIGSTOP
package groups

// Package watchdog is the shell of package judge. It looks at the disks and connections of its server, and posts the verdicts.
// If a disk hangs, it also ends the streams of the clusters on that disk, and gives their leadership away.
//
// Its loop waits for no turn of a group, no disk, no other server and no log line. Errands do all that may wait.
package watchdog

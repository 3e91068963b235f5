// Package autobackup lets servers back up the whole realm on a schedule, into a series of package backups.
//
// The wall clock divides time into intervals. In each, a server looks into its place. If that has no good backup of
// the interval, the server makes one. So servers with a common place make one backup together, and any of them
// replaces one that has died. Servers with directories on their own disks make one each.
//
// A server waits while another says that it has the turn, for an interval or ten minutes at most.
// That only saves work. If both write, the later one yields when it hears of the other. Otherwise each makes a valid backup.
package autobackup

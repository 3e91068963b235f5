// Package watchdog is the shell of package judge. It looks at the disks and connections of its server, and posts the verdicts.
// If a hung disk makes the server unfit for a cluster, it also ends the streams of that cluster. Package leaders hands it over.
//
// Its loop waits for no turn of a group, no disk, no other server and no log line. Errands do all that may wait.
package watchdog

// Package longlock has the lock for code that waits for the network or for time while it holds the lock.
//
// The clock of a [testing/synctest] bubble stands still while a goroutine waits for a [sync.Mutex]. If the holder
// waits for time, both wait for ever. A wait for a [Mutex] of this package lets the clock advance.
package longlock

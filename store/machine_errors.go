package store

import "errors"

// Every error of Apply and of loading stops the replica, which then confirms nothing of
// the entry.
var (
	// ErrOrder means that entries do not come in the order of the log.
	ErrOrder = errors.New("store: entries out of order")
	// ErrUnknownCommand means that a command comes from a newer version. Nothing of its
	// entry was applied. After an upgrade this server continues with that entry.
	ErrUnknownCommand = errors.New("store: unknown kind of command")
	// ErrState means that the state contradicts itself: a saved page is damaged, or
	// there is a bug. This replica's copy cannot be used any more.
	ErrState = errors.New("store: inconsistent state")
)

package cli

import "fmt"

// PendingText returns a number of pending messages, and how many of them wait for their time.
func PendingText(pending, delayed uint64) string {
	if delayed == 0 {
		return Grouped(pending)
	}
	return fmt.Sprintf("%s (%s delayed)", Grouped(pending), Grouped(delayed))
}

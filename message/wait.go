package message

import (
	"fmt"
	"time"
)

// CheckWait returns an error if a message with a time to live would expire before a wait for its delivery ends.
// A ttl of 0 means that the message never expires.
func CheckWait(ttl, wait time.Duration) error {
	if ttl <= 0 || ttl > wait {
		return nil
	}
	return fmt.Errorf("its time to live of %v ends before its delivery in %v; give it a longer time to live, or a shorter delay",
		ttl, wait.Round(time.Millisecond))
}

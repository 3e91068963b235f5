//go:build !linux

package delay

import "time"

// alarm uses the runtime's timers.
type alarm struct{}

func newAlarm() alarm { return alarm{} }

func (alarm) sleep(d time.Duration) { time.Sleep(d) }

func (alarm) close() {}

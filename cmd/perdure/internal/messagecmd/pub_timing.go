package messagecmd

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
)

// timingFlags adds the flags for time to live, time of delivery and key. The result is a function
// that returns a message with what the user gave.
func timingFlags(cmd *cobra.Command) func() (message.Message, error) {
	ttl := cmd.Flags().Duration("ttl", 0, "delete the messages where they were not acknowledged within this time, such as 10m")
	at := cmd.Flags().String("at", "", "deliver the messages at this time, such as 2030-01-02T15:04:05Z; without an offset it is local")
	delay := cmd.Flags().Duration("delay", 0, "deliver the messages after this time, such as 30s")
	key := cmd.Flags().String("key", "", "key of every message, for durables that order messages by key or keep the newest one")
	return func() (m message.Message, err error) {
		changed := cmd.Flags().Changed
		switch {
		case changed("ttl") && *ttl <= 0:
			return m, cli.Usagef(cmd, "--ttl %v: it must be a time above 0, such as 10m", *ttl)
		case changed("delay") && *delay <= 0:
			return m, cli.Usagef(cmd, "--delay %v: it must be a time above 0, such as 30s", *delay)
		case changed("at") && changed("delay"):
			return m, cli.Usagef(cmd, "both --at and --delay given; one of them is enough")
		case changed("key") && *key == "":
			return m, cli.Usagef(cmd, "--key is empty")
		}
		m = message.Message{TTL: *ttl, DeliverAfter: *delay, Key: *key}
		if changed("at") {
			if m.DeliverAt, err = cli.Time(cmd, "at", *at); err != nil {
				return m, err
			}
			if nanos := m.DeliverAt.UnixNano(); !time.Unix(0, nanos).Equal(m.DeliverAt) {
				return m, cli.Usagef(cmd, "--at %q: it is not between 1678 and 2262", *at)
			}
		}
		return m, nil
	}
}

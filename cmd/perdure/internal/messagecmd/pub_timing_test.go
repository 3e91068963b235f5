package messagecmd

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/message"
)

func TestPubTiming(t *testing.T) {
	at := time.Date(2030, 1, 2, 15, 4, 5, 0, time.UTC)
	for _, tc := range []struct {
		args  string
		want  message.Message
		wrong string
	}{
		{args: ""},
		{args: "--ttl=10m --key=k --delay=30s", want: message.Message{TTL: 10 * time.Minute, Key: "k", DeliverAfter: 30 * time.Second}},
		{args: "--at=2030-01-02T15:04:05Z", want: message.Message{DeliverAt: at}},
		{args: "--at=2.1.2030", want: message.Message{DeliverAt: at.Truncate(24 * time.Hour)}},
		{args: "--ttl=-1s", wrong: "--ttl"},
		{args: "--delay=0s", wrong: "--delay"},
		{args: "--key=", wrong: "--key"},
		{args: "--at=tomorrow", wrong: "--at \"tomorrow\""},
		{args: "--at=9999-01-01T00:00:00Z", wrong: "2262"},
		{args: "--at=2030-01-02T15:04:05Z --delay=1s", wrong: "both"},
	} {
		cmd := &cobra.Command{Use: "pub"}
		timing := timingFlags(cmd)
		if err := cmd.ParseFlags(strings.Fields(tc.args)); err != nil {
			t.Fatal(err)
		}
		got, err := timing()
		switch {
		case tc.wrong != "":
			if err == nil || !strings.Contains(err.Error(), tc.wrong) {
				t.Errorf("%s: %v", tc.args, err)
			}
		case err != nil || !got.Equal(&tc.want):
			t.Errorf("%s: %+v, %v", tc.args, got, err)
		}
		in := &pubInput{timing: got}
		if m := in.complete(&message.Message{Body: []byte("b")}); err == nil && (m.TTL != got.TTL || m.Key != got.Key || string(m.Body) != "b") {
			t.Errorf("%s: published %+v", tc.args, m)
		}
	}
}

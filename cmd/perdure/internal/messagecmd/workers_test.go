package messagecmd

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
)

func TestNamesOfWorkersStayText(t *testing.T) {
	var out strings.Builder
	printSubscribed(&out, []client.SubscriberInfo{
		{Name: "sub", Client: "01"},
		{Name: "a\x1b[2J\nb", Client: "02", State: "working", User: "shop", Address: "10.0.0.7:5000", Leases: 2, Unacked: 3, Oldest: 41},
	})
	got := strings.Join(strings.Fields(out.String()), " ")
	if strings.Contains(out.String(), "\x1b") || !strings.Contains(got, "sub 01 0 - - -") ||
		!strings.HasSuffix(got, `[2J\nb 02 3 2 41 working - shop@10.0.0.7`) {
		t.Errorf("the tables are\n%s", out.String())
	}
}

package admin

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
)

// A core server is in the view before it has registered its address. The client must try again then.
func TestStopServerWithoutAddress(t *testing.T) {
	t.Parallel()
	v := &catalog.View{Servers: []catalog.Server{{Name: "s1", Client: "127.0.0.1:1"}, {Name: "s2"}}}
	if f := notServer(v, "s1", "s2"); f.Reason != perdurepb.Reason_REASON_NOT_LEADER || f.Leader != nil {
		t.Errorf("%v: %s, with the hint %v", f.Reason, f.Text, f.Leader)
	}
}

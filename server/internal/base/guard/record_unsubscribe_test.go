package guard

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

func TestAuditNamesTheDurableOfAKeyedDeletion(t *testing.T) {
	if got := objectOf(&perdurepb.UnsubscribeOnceRequest{Endpoint: "orders", Durable: "billing"}); got != "durable billing of endpoint orders" {
		t.Errorf("the object is %q", got)
	}
}

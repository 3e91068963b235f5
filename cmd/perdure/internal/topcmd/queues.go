package topcmd

import (
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/storename"
)

// outerStores returns the stores without the inner ones of virtual hosts. An inner store stays if the user has asked for it alone.
func outerStores(all []client.StoreStats) []client.StoreStats {
	return storename.WithoutInner(all, func(s client.StoreStats) string { return s.Name })
}

package bench

import "errors"

// The values of Load.Protocol.
const (
	ProtocolGRPC     = "grpc"
	ProtocolHTTP     = "http"
	ProtocolHTTPKeys = "http-keys" // each publish has an Idempotency-Key
)

// Defaults of the scenario http.
const (
	HTTPClients  = 64  // publishers, and workers
	HTTPPrefetch = 100 // messages that a worker holds, with either protocol
	HTTPBatch    = 100 // on the command line, beside single messages

	// boundBatches is how many batches may be confirmed but not handled. It keeps the workers busy
	// while publishers sleep for boundPoll.
	boundBatches = 200
)

// shareOfGRPC is the key in Figures.More that SetShares writes.
const shareOfGRPC = "share_of_grpc"

// protocols is the load of everyday, in single messages or in batches, over gRPC or over the HTTP data API.
func protocols(r *run) (*Figures, error) {
	if r.load.Protocol == ProtocolGRPC {
		return everyday(r)
	}
	servers := r.load.Servers
	if servers.dataAddresses() == nil {
		return nil, errors.New("the servers do not serve the data API; start them with ServerOptions.HTTP")
	}
	b := &httpBroker{load: &r.load, addresses: servers.dataAddresses(), tls: servers.tls}
	f, err := carry(r, b)
	if err != nil {
		return nil, err
	}
	f.Interested, f.Durability = b.interested.Load(), servers.durability
	f.More["messages_per_receive"] = rounded(ratio(float64(b.received.Load()), float64(b.receives.Load())))
	return f, nil
}

// SetShares divides the rate of each load over HTTP by that of the same load over gRPC, if the list has one.
func SetShares(list []*Figures) {
	for _, f := range list {
		if f.Protocol == "" || f.Protocol == ProtocolGRPC {
			continue
		}
		twin := *f
		twin.Protocol = ProtocolGRPC
		for _, other := range list {
			if sameLoad(twin, *other) {
				f.More[shareOfGRPC] = rounded(ratio(f.MsgsPerSec, other.MsgsPerSec))
			}
		}
	}
}

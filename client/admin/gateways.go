package admin

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

// gatewayTimeout is how long a single server may take. Its answer may be a long list.
const gatewayTimeout = 10 * time.Second

// GatewayAnswer is the answer of one server to [Client.AskGateway].
type GatewayAnswer struct {
	Server string
	Answer []byte // empty if the server does not run the gateway
}

// AskGateway passes a question to a gateway of one server, or of all if server is empty. It returns the answers, and why the other
// servers gave none. It fails if no server answers. A single server has 10 s for its answer, and each of all servers 2 s.
//
// The command line and the admin API use it. The form of questions and answers may change in any version.
func (a *Client) AskGateway(ctx context.Context, gateway, server string, question []byte) ([]GatewayAnswer, []ServerProblem, error) {
	what := "ask gateway " + gateway
	servers, err := a.everyServer(ctx, what, server)
	if err != nil {
		return nil, nil, err
	}
	call := route.RPC(perdurepb.AdminClient.AskGateway, &perdurepb.AskGatewayRequest{Gateway: gateway, Question: question})
	if server != "" {
		r, err := askServer(ctx, a.router, servers[0], gatewayTimeout, call)
		if err != nil {
			return nil, nil, clienterr.During(err, "%s", what)
		}
		return []GatewayAnswer{{r.Server, r.Answer}}, nil, nil
	}
	responses, problems, err := askServers(ctx, a.router, what, servers, func(namedServer) route.Call[*perdurepb.AskGatewayResponse] { return call })
	var answers []GatewayAnswer
	for _, r := range responses {
		answers = append(answers, GatewayAnswer{r.Server, r.Answer})
	}
	return answers, problems, err
}

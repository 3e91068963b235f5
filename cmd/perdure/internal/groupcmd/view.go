package groupcmd

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// memberView is a client of a group or lock. Its JSON keys are stable.
type memberView struct {
	Ordinal    int       `json:"ordinal"`
	Client     string    `json:"client"`
	ClientID   string    `json:"client_id"`
	Descriptor string    `json:"descriptor"`
	Weight     uint32    `json:"weight"`
	LeaseMs    int64     `json:"lease_ms"`
	Since      time.Time `json:"since"`
	Connected  bool      `json:"connected"`
}

func viewsOf(members []client.Member) []memberView {
	views := make([]memberView, len(members))
	for i, m := range members {
		views[i] = memberView{m.Ordinal, m.Client, m.ClientID, m.Descriptor, m.Weight, m.Lease.Milliseconds(), m.Since.UTC(), m.Connected}
	}
	return views
}

// name returns the client's id and name for a table.
func (m memberView) name() string {
	name := m.ClientID
	if m.Client != "" {
		name += " " + cli.Cell(m.Client)
	}
	if !m.Connected {
		name += " (reconnecting)"
	}
	return name
}

// calling completes a command whose arguments are those in its Use. The first one is an endpoint.
func calling(cmd *cobra.Command, do func(ctx context.Context, c *client.Client, args []string, output cli.Format) error) *cobra.Command {
	conn, output := cli.ConnectionFlags(cmd), cli.OutputFlag(cmd)
	names := strings.Fields(cmd.Use)[1:]
	cmd.Args = cli.ArgsBetween(len(names), len(names), strings.Join(names, " "))
	return conn.RunCall(func(ctx context.Context, c *client.Client, args []string) error {
		return do(ctx, c, args, *output)
	})
}

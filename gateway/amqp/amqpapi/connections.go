package amqpapi

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/httpjson"
)

func nameOf(k amqpview.Connection) string {
	return amqpview.ConnectionName(k.Address, k.Server, k.Connection)
}

// connections returns those that the path selects.
func (c *call) connections() ([]amqpview.Connection, error) {
	all, err := askGateways(c, amqpview.Connections, func(l *amqpview.List) []amqpview.Connection { return l.Connections })
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(k amqpview.Connection) bool { return !c.wants("user", k.User) || !c.wants("connection", nameOf(k)) })
	if c.has("connection") && len(all) == 0 {
		return nil, cmp.Or(c.incomplete(), errNotFound)
	}
	return all, nil
}

// splitAddress returns zero values for what an address lacks.
func splitAddress(address string) (host string, port int) {
	host, digits, _ := net.SplitHostPort(address)
	port, _ = strconv.Atoi(digits)
	return host, port
}

// peerOf returns the members that say whose a connection is.
func peerOf(k amqpview.Connection) object {
	host, port := splitAddress(k.Address)
	return object{{"node", nodeName(k.Server)}, {"vhost", k.VHost}, {"user", k.User}, {"peer_host", host}, {"peer_port", port}}
}

func listConnections(c *call) (any, error) {
	all, err := c.connections()
	if err == nil && !c.has("connection") {
		err = c.incomplete()
	}
	if err != nil {
		return nil, err
	}
	return list(c, "connection", all, func(k amqpview.Connection) object {
		state := "running"
		if k.Blocked {
			state = "blocked"
		}
		host, port := splitAddress(k.Listener)
		return append(object{
			{"name", nameOf(k)}, {"state", state}, {"type", "network"}, {"protocol", "AMQP 0-9-1"}, {"host", host}, {"port", port}, {"ssl", k.TLS},
			{"channels", k.Channels}, {"timeout", k.Heartbeat}, {"connected_at", k.Since.UnixMilli()},
			{"client_properties", object{{"connection_name", k.Client}, {"product", optional(k.Product)}}},
		}, peerOf(k)...)
	})
}

func closeConnections(c *call) (any, error) {
	all, err := c.connections()
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(all, func(k amqpview.Connection) bool { return k.Listener == "" }); i >= 0 {
		return nil, refusef(http.StatusNotImplemented, "server %s is too old to close one connection; upgrade it, or use perdure client disconnect", all[i].Server)
	}
	for _, k := range all {
		if _, err := admin.New(c.own).DisconnectClient(c.ctx, nameOf(k), 0); err != nil {
			return nil, httpjson.Doubtful(err)
		}
	}
	if c.has("user") && len(c.reached.silent) > 0 { // a server that only stands still may return with them
		return nil, refusef(http.StatusGatewayTimeout, "the user may still have connections: %s; repeat the request when all servers answer", c.reached.complaint())
	}
	return http.StatusNoContent, nil
}

// owners returns the connections of the path, for the rows that name them.
func (c *call) owners() (map[amqpview.Origin]amqpview.Connection, error) {
	all, err := c.connections()
	owners := make(map[amqpview.Origin]amqpview.Connection, len(all))
	for _, k := range all {
		owners[k.Origin] = k
	}
	return owners, err
}

func channelName(of amqpview.Connection, number int) string {
	return fmt.Sprintf("%s (%d)", nameOf(of), number)
}

func listChannels(c *call) (any, error) {
	owners, err := c.owners()
	if err != nil {
		return nil, err
	}
	all, err := askGateways(c, amqpview.Channels, func(l *amqpview.List) []amqpview.Channel { return l.Channels })
	if err := cmp.Or(err, c.incomplete()); err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(ch amqpview.Channel) bool {
		of, known := owners[ch.Origin]
		return !known || !c.wants("channel", channelName(of, ch.Channel))
	})
	return list(c, "channel", all, func(ch amqpview.Channel) object {
		of := owners[ch.Origin]
		return object{
			{"name", channelName(of, ch.Channel)}, {"number", ch.Channel}, {"node", nodeName(of.Server)}, {"vhost", of.VHost}, {"user", of.User},
			{"state", "running"}, {"confirm", ch.Mode == "confirm"}, {"transactional", ch.Mode == "tx"}, {"consumer_count", ch.Consumers},
			{"prefetch_count", ch.Prefetch}, {"global_prefetch_count", ch.GlobalPrefetch}, {"messages_unacknowledged", ch.Unacked},
			{"connection_details", append(object{{"name", nameOf(of)}}, peerOf(of)...)},
		}
	})
}

func listConsumers(c *call) (any, error) {
	owners, err := c.owners()
	if err != nil {
		return nil, err
	}
	all, err := askGateways(c, amqpview.Consumers, func(l *amqpview.List) []amqpview.Consumer { return l.Consumers })
	if err := cmp.Or(err, c.incomplete()); err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(k amqpview.Consumer) bool {
		_, known := owners[k.Origin]
		return !known
	})
	return list(c, "", all, func(k amqpview.Consumer) object {
		of := owners[k.Origin]
		details := object{{"name", channelName(of, k.Channel)}, {"number", k.Channel}, {"connection_name", nameOf(of)}}
		return object{
			{"consumer_tag", k.Tag}, {"queue", object{{"name", k.Queue}, {"vhost", k.VHost}}}, {"ack_required", !k.NoAck}, {"exclusive", k.Exclusive},
			{"active", k.Active}, {"prefetch_count", k.Prefetch}, {"arguments", object{}}, {"channel_details", append(details, peerOf(of)...)},
		}
	})
}

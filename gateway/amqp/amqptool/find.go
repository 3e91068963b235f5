package amqptool

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/realm"
)

func refusef(reason, format string, args ...any) error {
	return &client.Error{Reason: reason, Message: fmt.Sprintf(format, args...)}
}

func invalidf(format string, args ...any) error { return refusef("INVALID_ARGUMENT", format, args...) }

func noQueue(virtualHost, name string) error {
	return refusef("NOT_FOUND", "virtual host %q has no queue %.255q; perdure amqp queues lists them", virtualHost, name)
}

// FindHost returns a virtual host of a realm, which may be nil. Without a name it returns /, or else the first one, as the lists do.
func FindHost(r *realm.Realm, name string) (realm.VirtualHost, error) {
	if r == nil || len(r.VirtualHosts) == 0 {
		return realm.VirtualHost{}, invalidf("the realm has no virtual host; add one to the section amqp of its definition")
	}
	var names []string
	for _, v := range r.VirtualHosts {
		if v.Name == name || name == "" && v.Name == "/" {
			return v, nil
		}
		names = append(names, v.Name)
	}
	if name == "" {
		return FindHost(r, slices.Min(names))
	}
	return realm.VirtualHost{}, invalidf("the realm has no virtual host %.255q; the section amqp of its definition lists %q", name, names[:min(len(names), 10)])
}

// FindQueue returns the endpoint and the durable with the messages of a queue. It needs read-realm.
func FindQueue(ctx context.Context, c *client.Client, virtualHost, name string) (endpoint, durable string, _ error) {
	if name == "" {
		return "", "", invalidf("the name of the queue is empty")
	}
	list, err := amqpview.Ask(ctx, admin.New(c), amqpview.Query{Kind: amqpview.Queues, VHost: virtualHost, Queue: name, Limit: 1})
	switch {
	case err != nil:
		return "", "", err
	case len(list.Queues) > 0:
		return list.Store, list.Queues[0].StoredAs, nil
	case len(list.Warnings) > 0:
		return "", "", refusef("UNAVAILABLE", "cannot tell whether queue %q exists: %s", name, strings.Join(list.Warnings, "; "))
	}
	return "", "", noQueue(list.VHost, name)
}

// IsDurableOfQueue reports whether a name has the form that a gateway gives to the durable of a queue.
func IsDurableOfQueue(name string) bool {
	return queuename.IDOf(name) != ""
}

// openAsUser opens a virtual host for a short time. Only the administrators of its cluster may read its topology.
func openAsUser(ctx context.Context, c *client.Client, v realm.VirtualHost) (*vhost.Host, error) {
	o := vhost.Options{Name: v.Name, Logger: slog.New(slog.DiscardHandler)}
	o.Messages, o.Topology, o.Letters = v.Stores()
	h, err := vhost.Open(ctx, c, o)
	if errors.Is(err, client.ErrPermissionDenied) {
		err = fmt.Errorf("this needs the permission administer on the cluster of virtual host %q: %w", v.Name, err)
	}
	return h, err
}

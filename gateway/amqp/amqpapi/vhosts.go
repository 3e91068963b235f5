package amqpapi

import (
	"cmp"
	"errors"
	"net/http"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/gateway/amqp/rabbit"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/realm"
)

// hostRequest is what a request sets in a virtual host. It leaves the members alone that it lacks.
type hostRequest struct {
	description, tags *string
	queueType         string
}

func (c *call) readHostRequest() (want hostRequest, _ error) {
	b := c.readBody(maxBody)
	if b.has("description") {
		want.description = new(b.text("description"))
	}
	if b.has("tags") {
		want.tags = new(strings.Join(b.tags(), ","))
	}
	if b.flag("tracing", false) {
		b.failf("tracing", "Perdure has no firehose; docs/develop/tracing.md describes its own traces")
	}
	if kind := b.choice("default_queue_type", "undefined", "classic", "quorum"); kind != "undefined" {
		want.queueType = kind
	}
	return want, b.err
}

func (want hostRequest) applyTo(v realm.VirtualHost) realm.VirtualHost {
	v.Description, v.Tags = *cmp.Or(want.description, &v.Description), *cmp.Or(want.tags, &v.Tags)
	return v
}

// putHost creates or changes a virtual host. Many programs only assert theirs, so a request that changes nothing needs no write-realm.
func putHost(c *call) (any, error) {
	c.vhost = realm.VirtualHost{Name: c.names["name"]}
	if err := c.maySee(c.vhost); err != nil {
		c.host.Record(c.who, "HTTP", c.route.pattern, err)
		return nil, err
	}
	want, err := c.readHostRequest()
	if err := cmp.Or(err, c.currentRealm()); err != nil {
		return nil, err
	}
	had, queueType := rabbit.HostIn(c.host.Definition(), c.vhost.Name), "classic"
	if had != nil && want.queueType != "" {
		h, err := c.current(had.Name)
		if err != nil {
			return nil, err
		}
		queueType = defaultTypeOf(h)
	}
	retypes := want.queueType != "" && want.queueType != queueType
	if had != nil && want.applyTo(*had) == *had && !retypes {
		return http.StatusNoContent, nil
	}
	if err := c.host.PermitAll(c.who, realm.MayWriteRealm); err != nil {
		c.host.Record(c.who, "HTTP", c.route.pattern, err)
		return nil, err
	}
	return c.provision("vhost.set", endpointOf(c.vhost), func() (any, error) { return c.setHost(want, retypes) })
}

func (c *call) setHost(want hostRequest, retypes bool) (any, error) {
	existed := false
	err := c.edit(func(r *realm.Realm) error {
		existed = rabbit.HostIn(r, c.vhost.Name) != nil
		if !existed {
			if err := rabbit.AddHost(r, c.vhost.Name, c.who.Subject); err != nil {
				return err
			}
		}
		v := rabbit.HostIn(r, c.vhost.Name)
		if retypes && !r.Security.Allows(c.who.Subject, realm.MayAdminister, realm.Object{Cluster: v.Cluster}) {
			return refusef(http.StatusUnauthorized, "nothing was changed: default_queue_type also needs the permission administer on cluster %q", v.Cluster)
		}
		*v = want.applyTo(*v)
		c.vhost = *v
		return nil
	})
	if err == nil && retypes {
		err = httpjson.Doubtful(amqptool.SetDefaultQueueType(c.ctx, c.own, c.vhost, want.queueType))
	}
	return putStatus(existed), err
}

// deleteHost deletes a virtual host with its queues, unless it has messages. The server closes its stores before it counts these.
func deleteHost(c *call) (any, error) {
	return c.provision("vhost.delete", endpointOf(c.vhost), func() (any, error) {
		for {
			now, document, err := c.newest(func(r *realm.Realm) error {
				if rabbit.HostIn(r, c.vhost.Name) == nil {
					return rabbit.ErrMissing
				}
				rabbit.DeleteHost(r, c.vhost.Name)
				return nil
			})
			if err != nil {
				return nil, err
			}
			_, err = c.apply(document, storename.HostDeleted, client.IfRevision(now.Revision), client.NoWait())
			if e, ok := errors.AsType[*client.Error](err); ok && errors.Is(e, client.ErrWouldDelete) {
				return nil, c.notEmpty(e)
			}
			if !errors.Is(err, client.ErrRevisionConflict) {
				return http.StatusNoContent, err
			}
		}
	})
}

// notEmpty explains why the server has not deleted the virtual host.
func (c *call) notEmpty(refusal *client.Error) error {
	if len(refusal.Deletes) == 0 {
		return refusef(http.StatusConflict, "nothing was changed: %s", httpjson.Describe(refusal).Message)
	}
	var messages uint64
	for _, change := range refusal.Deletes {
		if change.Holds.Unknown != "" {
			return failedf("the virtual host may have messages: %s; try again", change.Holds.Unknown)
		}
		if !strings.Contains(change.Path, "].durables[") { // its store counts the messages of a durable
			messages += change.Holds.Pending
		}
	}
	return refusef(http.StatusConflict, "virtual host %q still has %d messages, with those that are held, delayed, or dead letters on their way; "+
		"consume or purge them, or delete it with perdure realm apply --allow-delete", c.vhost.Name, messages)
}

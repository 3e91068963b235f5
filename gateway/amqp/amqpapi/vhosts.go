package amqpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/gateway/amqp/rabbit"
	"github.com/perdure/perdure/gateway/httpjson"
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

// A virtual host and the realm share no log. A publish could so be confirmed between the count of the messages and the deletion.
//
// So the deletion takes two revisions. The first lowers the byte limit, so that no message fits. The second deletes the virtual host, if it is still empty.
// The invariant: the count comes after the cluster has the limit, and the deletion depends on the revision with that limit.
// For example, a message arrives just before the limit. The second count finds it, and the virtual host gets its old limit back.

// closedLimit is the byte limit of a virtual host that is about to be deleted.
const closedLimit = 1

func deleteHost(c *call) (any, error) {
	return c.provision("vhost.delete", endpointOf(c.vhost), func() (any, error) {
		if _, _, err := c.withoutHost(); err != nil {
			return nil, err
		}
		limit := int64(closedLimit) // the one to restore
		err := c.closeAndDelete(&limit)
		if err == nil || limit == closedLimit {
			return http.StatusNoContent, err
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), requestTime)
		defer cancel()
		c.ctx = ctx
		failed := c.edit(func(r *realm.Realm) error {
			if v := rabbit.HostIn(r, c.vhost.Name); v != nil && v.ByteLimit == closedLimit {
				v.ByteLimit = limit
			}
			return nil
		})
		if failed != nil {
			return nil, refusef(http.StatusGatewayTimeout, "the virtual host may still have the byte_limit 1, and refuse all messages: %s; "+
				"repeat the request, or restore the limit with perdure realm edit", httpjson.Plain(failed))
		}
		return nil, err
	})
}

// closeAndDelete carries out the two revisions. It notes the byte limit that it replaces.
func (c *call) closeAndDelete(limit *int64) error {
	for {
		now, closed, err := c.newest(func(r *realm.Realm) error {
			v := rabbit.HostIn(r, c.vhost.Name)
			if v == nil {
				return rabbit.ErrMissing
			}
			if v.ByteLimit != closedLimit {
				*limit, v.ByteLimit = v.ByteLimit, closedLimit
			}
			return nil
		})
		if err != nil {
			return err
		}
		if closed == nil {
			closed = now.Document // applying it again waits for the cluster
		}
		err = c.deleteClosed(closed, now.Revision)
		if !errors.Is(err, client.ErrRevisionConflict) {
			return err
		}
	}
}

func (c *call) deleteClosed(closed []byte, before uint64) error {
	plan, err := c.apply(closed, client.IfRevision(before))
	if err != nil {
		return err
	}
	for _, w := range plan.Warnings { // a cluster that lacks the revision has one, and so has each of its parts
		if w.Path == "clusters["+c.vhost.Cluster+"]" || strings.HasPrefix(w.Path, "clusters["+c.vhost.Cluster+"/") {
			return failedf("cluster %s does not follow the realm definition now; see perdure status, and try again", c.vhost.Cluster)
		}
	}
	revision, document, err := c.withoutHost()
	if err != nil {
		return err
	}
	if revision != plan.Revision {
		return client.ErrRevisionConflict
	}
	_, err = c.apply(document, client.IfRevision(revision), client.NoWait())
	return err
}

// withoutHost returns the newest revision, and its text without the virtual host. It fails unless the leader finds that empty.
func (c *call) withoutHost() (revision uint64, document []byte, _ error) {
	now, document, err := c.newest(func(r *realm.Realm) error {
		if rabbit.HostIn(r, c.vhost.Name) == nil {
			return rabbit.ErrMissing
		}
		rabbit.DeleteHost(r, c.vhost.Name)
		return nil
	})
	if err != nil {
		return 0, nil, err
	}
	plan, err := c.own.Admin().PlanRealm(c.ctx, document, author)
	if err != nil {
		return 0, nil, err
	}
	own, topology, _ := c.vhost.Stores()
	var messages uint64
	for _, change := range plan.Changes {
		switch {
		case plan.Revision != now.Revision:
			return c.withoutHost()
		case change.Holds == nil, strings.Contains(change.Path, "stores["+topology+"]"):
		case strings.HasSuffix(change.Path, "].durables["+realm.LettersDurable+"]") && !strings.HasSuffix(change.Path, "stores["+own+"]"): // its store counts them
		case change.Holds.Unknown != "":
			return 0, nil, failedf("the virtual host may have messages: %s; try again", change.Holds.Unknown)
		default:
			messages += change.Holds.Pending
		}
	}
	if messages > 0 {
		return 0, nil, refusef(http.StatusConflict, "virtual host %q still has %d messages, with those that are held, delayed, or dead letters on their way; "+
			"consume or purge them, or delete it with perdure realm apply --allow-delete", c.vhost.Name, messages)
	}
	return now.Revision, document, nil
}

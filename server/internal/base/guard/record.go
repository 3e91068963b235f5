package guard

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/loglevel"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/audit"
	"github.com/perdure/perdure/server/fault"
)

// record writes a call to the audit log: an administrative change, or a refusal. request is the first
// one of a stream, and nil if there was none.
func (gd *Guard) record(who access.Principal, method string, request, answer any, err error) {
	if status.Code(err) == codes.Unimplemented { // the server has no such method, or not with that encoding
		return
	}
	r := audit.Record{
		User: who.Name, Method: string(who.Method), Address: who.Address, Action: path.Base(method), Object: objectOf(request) + resultOf(answer), Outcome: audit.Done,
	}
	if err != nil {
		reason := fault.Of(err).Reason
		r.Reason = strings.TrimPrefix(reason.String(), "REASON_")
		switch reason {
		case perdurepb.Reason_REASON_NOT_LEADER, perdurepb.Reason_REASON_REALM_FORMING: // nothing happened, and the client asks another server
			return
		case perdurepb.Reason_REASON_UNAUTHENTICATED, perdurepb.Reason_REASON_THROTTLED, perdurepb.Reason_REASON_PERMISSION_DENIED:
			r.Outcome = audit.Refused
		case perdurepb.Reason_REASON_OUTCOME_UNKNOWN, perdurepb.Reason_REASON_NO_LEADER:
			r.Outcome = audit.Unknown
		default:
			r.Outcome = audit.Failed
		}
		r.Stranger = who.Method == access.Anonymous && (r.Outcome == audit.Refused || !gd.openToAll())
	}
	relayed := strings.HasPrefix(method, perdurepb.RelayedPrefix) // the server that carries it out records it
	if r.Outcome == audit.Refused || !relayed && (!is(method, unaudited) || who.Method != access.Keeper && gd.writesTopology(request)) {
		gd.audit.Record(r)
	}
}

// writesTopology reports whether a request opens a publisher on the topology of a virtual host, as an import does.
func (gd *Guard) writesTopology(request any) bool {
	m, publishes := request.(*perdurepb.PublishRequest)
	v := gd.Realm.View()
	return publishes && v != nil && v.Realm != nil && slices.ContainsFunc(v.Realm.VirtualHosts, func(h realm.VirtualHost) bool {
		_, topology, _ := h.Stores()
		return topology == m.GetOpen().GetEndpoint()
	})
}

// openToAll reports whether the server knows that its realm has no section security.
func (gd *Guard) openToAll() bool {
	v := gd.Realm.View()
	return v != nil && v.Founded && (v.Realm == nil || v.Realm.Security == nil)
}

// resultOf names what a call has made.
func resultOf(answer any) string {
	revision := uint64(0)
	switch m := answer.(type) {
	case *perdurepb.ApplyRealmResponse:
		revision = m.GetRevision()
	case *perdurepb.MoveMessagesResponse:
		if m != nil {
			return fmt.Sprintf(", %d moved", m.GetMoved())
		}
	case *perdurepb.EnsureEndpointResponse:
		revision = m.GetRevision()
	}
	if revision > 0 {
		return fmt.Sprintf(" revision %d", revision)
	}
	return ""
}

// namedObject stands for a request that is not a call of gRPC.
type namedObject string

// objectOf names what a request concerns.
func objectOf(request any) string {
	switch m := request.(type) {
	case namedObject:
		return string(m)
	case *perdurepb.PublishRequest:
		return fmt.Sprintf("endpoint %s", m.GetOpen().GetEndpoint())
	case *perdurepb.SubscribeRequest:
		return fmt.Sprintf("endpoint %s", m.GetOpen().GetEndpoint())
	case *perdurepb.LoadClusterRequest:
		return fmt.Sprintf("cluster %s", m.GetOpen().GetCluster())
	case *perdurepb.SetReadOnlyRequest:
		part := "realm"
		if m.GetStore() != "" {
			part = fmt.Sprintf("store %s of cluster %s", m.GetStore(), m.GetCluster())
		} else if m.GetCluster() != "" {
			part = "cluster " + m.GetCluster()
		}
		return part + map[bool]string{true: " read-only", false: " read-write"}[m.GetReadOnly()]
	case *perdurepb.DeleteDurableRequest:
		return fmt.Sprintf("durable %s of store %s", m.GetDurable(), m.GetStore())
	case *perdurepb.UnsubscribeOnceRequest:
		return fmt.Sprintf("durable %s of endpoint %s", m.GetDurable(), m.GetEndpoint())
	case *perdurepb.DeleteIdleDurableRequest:
		return fmt.Sprintf("durable %s of store %s", m.GetDurable(), m.GetStore())
	case *perdurepb.PurgeRequest:
		if m.GetDurable() == "" {
			return fmt.Sprintf("store %s", m.GetStore())
		}
		return fmt.Sprintf("durable %s of store %s", m.GetDurable(), m.GetStore())
	case *perdurepb.PurgeMessagesRequest:
		of := "store " + m.GetStore()
		if !m.GetWholeStore() {
			of = "durable " + m.GetDurable() + " of " + of
		}
		return fmt.Sprintf("messages %s of %s", idsOf(m.GetIds()), of) + map[bool]string{true: " (dry run)"}[m.GetDryRun()]
	case *perdurepb.MoveMessagesRequest:
		return fmt.Sprintf("durable %s of store %s to durable %s: messages %s", m.GetDurable(), m.GetStore(), m.GetTo(), idsOf(m.GetIds()))
	case *perdurepb.PauseDurableRequest:
		return fmt.Sprintf("durable %s of store %s", m.GetDurable(), m.GetStore()) + map[bool]string{true: " paused", false: " resumed"}[m.GetPaused()]
	case *perdurepb.PauseLinkRequest:
		return "link " + m.GetLink() + map[bool]string{true: " paused", false: " resumed"}[m.GetPaused()]
	case *perdurepb.RewindDurableRequest:
		return fmt.Sprintf("durable %s of store %s", m.GetDurable(), m.GetStore())
	case *perdurepb.SubscribeOpen:
		return fmt.Sprintf("durable %s of endpoint %s", m.GetDurable(), m.GetEndpoint())
	case *perdurepb.ChangeDurableRequest:
		return fmt.Sprintf("durable %s of endpoint %s", m.GetDurable(), m.GetEndpoint())
	case *perdurepb.UnsubscribeRequest:
		return fmt.Sprintf("durable %s of endpoint %s", m.GetDurable(), m.GetEndpoint())
	case *perdurepb.EnsureEndpointRequest:
		return fmt.Sprintf("endpoint %s", m.GetName())
	case *perdurepb.DisconnectClientRequest:
		return fmt.Sprintf("client %s", m.GetClient())
	case *perdurepb.RecoverMessagesRequest:
		return fmt.Sprintf("lost messages of store %s", m.GetStore())
	case *perdurepb.RedriveDeadLettersRequest:
		return fmt.Sprintf("dead letters of store %s", m.GetStore())
	case *perdurepb.PurgeDeadLettersRequest:
		return fmt.Sprintf("dead letters of store %s", m.GetStore())
	case *perdurepb.SetLogLevelsRequest:
		return LogLevelsObject(m)
	case *perdurepb.ApplyRealmRequest:
		if m.GetAllowOpen() {
			return "realm with allow_open"
		}
	case *perdurepb.PutUserRequest:
		return fmt.Sprintf("user %s", m.GetName())
	case *perdurepb.RemoveUserRequest:
		return fmt.Sprintf("user %s", m.GetName())
	case *perdurepb.ChangeCoreServersRequest:
		return "core servers " + strings.Join(m.GetServers(), ",")
	case *perdurepb.PromoteSiteRequest:
		return "site " + m.GetSite() + map[bool]string{true: " with release"}[m.GetRelease()] + map[bool]string{true: " (dry run)"}[m.GetConfirm() == ""]
	case interface {
		GetSite() string
		GetCluster() string
	}:
		return "site " + m.GetSite() + map[bool]string{true: " of cluster " + m.GetCluster()}[m.GetCluster() != ""]
	case interface{ GetEndpoint() string }:
		return fmt.Sprintf("endpoint %s", m.GetEndpoint())
	case interface{ GetCluster() string }:
		if m.GetCluster() != "" {
			return fmt.Sprintf("cluster %s", m.GetCluster())
		}
	case interface{ GetServer() string }:
		return fmt.Sprintf("server %s", m.GetServer())
	}
	return "realm"
}

// idsShown bounds the ids of messages in a record.
const idsShown = 8

func idsOf(ids []uint64) string {
	var words []string
	for _, id := range ids[:min(len(ids), idsShown)] {
		words = append(words, message.ID(id).String())
	}
	text := strings.Join(words, ",")
	if len(ids) > idsShown {
		text += fmt.Sprintf(" and %d more", len(ids)-idsShown)
	}
	return text
}

// RecordAction writes to the audit log what is not a call of gRPC.
func (gd *Guard) RecordAction(who access.Principal, action, object string, err error) {
	gd.record(who, action, namedObject(object), nil, err)
}

// RecordFailure is RecordAction for work that has failed, with a reason that a server may not have.
func (gd *Guard) RecordFailure(who access.Principal, action, object, reason string) {
	gd.audit.Record(audit.Record{
		User: who.Name, Method: string(who.Method), Address: who.Address, Action: action, Object: object, Outcome: audit.Failed, Reason: reason,
	})
}

// LongestLogLevel bounds the time for which levels are changed.
const LongestLogLevel = 30 * 24 * time.Hour

// LogLevelsObject describes a request for the audit log.
func LogLevelsObject(m *perdurepb.SetLogLevelsRequest) string {
	spec, err := loglevel.Parse(m.GetLevels())
	switch {
	case m.GetRevert():
		return "log levels reset"
	case err != nil || m.GetForMs() > uint64(LongestLogLevel.Milliseconds()):
		return "log levels"
	case m.GetForMs() == 0:
		return "log levels " + spec.String()
	}
	return fmt.Sprintf("log levels %v for %v", spec, time.Duration(m.GetForMs())*time.Millisecond)
}

//go:build integration

package integration

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/perdure/perdure/server"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/testnet"
)

const outsiderRealm = `
realm: test
clusters:
  - name: main
    durability: async
    services: [{name: main-1, server: s1}]
    stores:
      - name: flights
        retention: {time: 1h}
        durables: [{name: audit, type: shared, dead_letter: failed}, {name: seats, type: map}]
      - name: failed
      - {name: copy, retention: {time: 1h}}
links: [{name: up, from: flights, to: copy}]
endpoints:
  - {name: flights, store: flights, template: ftl.shared.template, subjects: ['flights.>']}
`

// usualFields are the values of the string fields of these names, in every request.
var usualFields = map[protoreflect.Name]string{"endpoint": "flights", "cluster": "main", "store": "flights", "durable": "audit"}

// outsiderCalls has the methods that do not succeed with the usual fields alone. A request has further fields in
// protobuf's text format. ends is the reason of the last answer, if the realm offers no way to succeed.
var outsiderCalls = map[string]struct{ request, ends string }{
	"ApplyRealm":         {request: "document: " + strconv.Quote(outsiderRealm)},
	"ApplyRealmKeeping":  {request: "document: " + strconv.Quote(outsiderRealm)},
	"PlanRealm":          {request: "document: " + strconv.Quote(outsiderRealm)},
	"ChangeCoreServers":  {request: `servers: "s1"`},
	"DeadLetters":        {request: `store: "failed"`},
	"PurgeDeadLetters":   {request: `store: "failed"`},
	"RedriveDeadLetters": {request: `store: "failed"`},
	"DeleteDurable":      {request: `durable: "gone"`, ends: "NO_SUCH_DURABLE"},
	"DeleteIdleDurable":  {request: `durable: "gone"`, ends: "NO_SUCH_DURABLE"},
	"UnsubscribeOnce":    {request: `durable: "gone" key: "k"`, ends: "NO_SUCH_DURABLE"},
	"ChangeDurable":      {ends: "INVALID_ARGUMENT"}, // the leader says that the durable is a listed one
	"EnsureDurable":      {request: `durable: "new" kind: KIND_SHARED`},
	"EnsureEndpoint":     {request: `name: "more"`},
	"GetKeys":            {request: `durable: "seats" keys: "a" stale_ms: 60000`},
	"WatchKeys":          {request: `durable: "seats"`},
	"Join":               {request: `name: "crew" member: 1 stream: 1`},
	"Inbox":              {request: `secret: "0123456789abcdef0123456789abcdef"`},
	"PauseLink":          {request: `link: "up"`},
	"HoldLinks":          {},
	"DisconnectClient":   {request: `client: "cook"`},
	"SetLogLevels":       {request: `revert: true`},
	"StopServer":         {request: `server: "s1"`},
	"RemoveUser":         {request: `name: "ann"`},
	"LeadCluster":        {request: `service: "main-1"`},
	"LockRealm":          {request: `owner: "ann" lease_ms: 60000`},
	"UnlockRealm":        {request: `owner: "ann"`},
	"MoveMessages":       {ends: "INVALID_ARGUMENT"},                                  // the store has no queues
	"PurgeMessages":      {request: `ids: 1 dry_run: true`, ends: "INVALID_ARGUMENT"}, // the leader has no such message
	"ReleaseGroup":       {request: `group: "idle"`},
	"ResolveSubjects":    {request: `subjects: "flights.las"`},
	"RewindDurable":      {request: `from {id: 1}`},
	"SaveCluster":        {request: `online: true`},
	"SubscribeInTurn":    {request: `open {durable: "new" kind: KIND_SHARED}`},

	"ForceQuorum": {ends: "FORCE_REFUSED"},
	// These concern the files of the server that is asked.
	"ReadState":    {request: `name: "none"`, ends: "NO_SUCH_FILE"},
	"MarkLoaded":   {request: `name: "none"`, ends: "NO_SUCH_FILE"},
	"DiscardState": {request: `name: "none"`, ends: "INVALID_ARGUMENT"},
	// These need two sites. Package httpapi asks an outsider of such a realm.
	"SwitchSite":  {ends: "NO_SUCH_SITE"},
	"PromoteSite": {ends: "NO_SUCH_SITE"},
	"ReleaseSite": {ends: "NO_SUCH_SITE"},
	"SiteLost":    {ends: "SITE_REFUSED"},
}

// A client may know only a server that hosts nothing. That server answers each method, or names a server that does.
func TestOutsiderAnswersEveryMethod(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOutsiderAnswersEveryMethod)
}

func testOutsiderAnswersEveryMethod(t *testing.T) {
	configs := []server.Config{single(t), single(t)}
	configs[0].ListenPeer, configs[1].Name = freeAddresses(t, 1)[0], "s2"
	configs[0].Core, configs[1].Core = "s1="+configs[0].ListenPeer, "s1="+configs[0].ListenPeer
	host, outsider := open(t, configs[0]), open(t, configs[1])
	host.apply(outsiderRealm)
	outsider.until("it knows the realm", func() bool { return outsider.Realm.Forming() == nil && outsider.Realm.View().Revision == 1 })

	offered := map[string]bool{}
	for _, service := range slices.Sorted(maps.Keys(outsider.GRPC.GetServiceInfo())) {
		methods := must(protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service))).(protoreflect.ServiceDescriptor).Methods()
		for i := range methods.Len() {
			m := methods.Get(i)
			offered[string(m.Name())] = true
			if m.Name() == "StopServer" {
				defer askOutsider(t, outsider, host, m) // it is the last
			} else {
				askOutsider(t, outsider, host, m)
			}
		}
	}
	for name := range outsiderCalls {
		if !offered[name] {
			t.Errorf("there is no method %s", name)
		}
	}
}

// askOutsider calls a method at the outsider, and follows its hint to the host.
func askOutsider(t *testing.T, outsider, host *node, m protoreflect.MethodDescriptor) {
	t.Helper()
	row, request, more := outsiderCalls[string(m.Name())], newMessage(t, m.Input()), newMessage(t, m.Input())
	if err := prototext.Unmarshal([]byte(row.request), more); err != nil {
		t.Errorf("%s: %v", m.Name(), err)
	}
	if user, ok := more.(*perdurepb.PutUserRequest); ok { // a hash takes too long for the table
		user.Name, user.Hash = "ann", passwords.Hash([]byte("correct horse"))
	}
	fillUsual(request.ProtoReflect())
	proto.Merge(request, more)
	err := firstAnswer(t, outsider.conn, m, request)
	if err != nil && reasonOf(t, err).GetLeader().GetAddress() == host.ClientAddr() {
		err = firstAnswer(t, host.conn, m, request)
	}
	var got string
	if err != nil {
		got = strings.TrimPrefix(reasonOf(t, err).GetReason().String(), "REASON_")
	}
	if got != row.ends {
		t.Errorf("%s: %s %v; want %s. A new method may need a row in outsiderCalls", m.Name(), got, err, cmp.Or(row.ends, "success"))
	}
	switch m.Name() { // leave the realm as the other methods need it
	case "SuspendCluster":
		must(host.admin.ResumeCluster(host.ctx(), &perdurepb.ResumeClusterRequest{Cluster: "main"}))
	case "LockRealm":
		must(host.admin.UnlockRealm(host.ctx(), &perdurepb.UnlockRealmRequest{Owner: "ann"}))
	}
}

func fillUsual(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	if open := fields.ByName("open"); open != nil {
		fillUsual(m.Mutable(open).Message())
	}
	for name, value := range usualFields {
		if f := fields.ByName(name); f != nil && f.Kind() == protoreflect.StringKind {
			m.Set(f, protoreflect.ValueOfString(value))
		}
	}
}

// firstAnswer sends one request, and returns the error of the first answer. A stream stays open until then.
func firstAnswer(t *testing.T, conn *grpc.ClientConn, m protoreflect.MethodDescriptor, request proto.Message) error {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	shape := &grpc.StreamDesc{ClientStreams: m.IsStreamingClient(), ServerStreams: m.IsStreamingServer()}
	stream := must(conn.NewStream(ctx, shape, "/"+string(m.Parent().FullName())+"/"+string(m.Name())))
	if err := stream.SendMsg(request); err != nil && !errors.Is(err, io.EOF) { // the server may have refused already
		return err
	}
	if err := stream.RecvMsg(newMessage(t, m.Output())); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

package guard

import (
	"strings"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

// method says how large the requests of a method may be, who may call it, and how the guard treats it.
type method struct {
	sizes  sizes
	rule   rule
	traits traits
}

// traits are the facts in which a method differs from most.
type traits uint8

const (
	// unaudited: the audit log has only its refusals, because it changes nothing and returns no messages or secrets.
	unaudited traits = 1 << iota
	// byView: its answer follows from the server's view of the realm, so the server confirms that view first. This
	// includes the calls about all parts of a cluster, because the view says which parts there are.
	byView
	// diagnosis: it only tells how this server is. The server's own machine may ask before the realm is known.
	diagnosis
	// holding: through its stream, a client holds messages, a lock or a place in a group.
	holding
	// ofPrograms: it publishes, subscribes or declares. A realm that waits for its data refuses it.
	ofPrograms
	// survey: it looks at every durable, so the calls of a user take turns.
	survey
)

// is reports whether a method has a trait.
func is(method string, t traits) bool { return methods[method].traits&t != 0 }

// Holds reports whether a client holds something through the stream of a method.
func Holds(method string) bool { return is(method, holding) }

// sizes bound the requests of a method, in bytes.
type sizes struct {
	first int
	later int  // 0: the method takes one request
	kept  bool // its one request stays in memory for as long as the client likes
}

const (
	// smallRequest has room for a dozen names.
	smallRequest = 8 << 10
	// textRequest has room for a matcher, for the addresses of all core servers, or for the ids of a PurgeMessages.
	textRequest = 4 * message.MaxMatcherSize
	// documentRequest has room for a definition, also for one that is too large: the handler explains that.
	documentRequest = 4 * realm.MaxDocument
)

// The sizes of the methods. api/perdure/v1/README.md lists them.
var (
	ofProbe       = sizes{first: 1 << 10}
	ofNames       = sizes{first: smallRequest}
	ofTexts       = sizes{first: textRequest}
	ofWatch       = sizes{first: textRequest, kept: true}
	ofDocument    = sizes{first: documentRequest}
	ofKeys        = sizes{first: 5 << 20}  // streaming.MaxKeysAsked keys
	ofIDs         = sizes{first: 11 << 20} // maxIDs ids
	ofOneBatch    = sizes{first: streaming.MaxReceive}
	ofSmallFrames = sizes{first: smallRequest, later: smallRequest}
	ofBatches     = sizes{first: smallRequest, later: streaming.MaxReceive}
	ofSettlements = sizes{first: 4 << 20, later: 18 << 20}      // streaming.MaxHeldRanges ranges, and streaming.MaxSettled nacks with reasons
	ofReceipts    = sizes{first: smallRequest, later: 18 << 20} // streaming.MaxSettled settlements with reasons
	ofState       = sizes{first: documentRequest, later: streaming.MaxReceive}
)

func anyUser(*catalog.View, any) need { return need{} }

// methods has an entry for every method that the server offers. It does not start otherwise.
var methods = map[string]method{
	perdurepb.Messages_Resolve_FullMethodName:         {ofNames, onEndpoint(realm.MayPublish, realm.MaySubscribe, realm.MayCreateDurables, realm.MayBrowse, realm.MayCoordinate), unaudited},
	perdurepb.Messages_ResolveSubjects_FullMethodName: {ofTexts, anyUser, unaudited | ofPrograms},
	perdurepb.Messages_Publish_FullMethodName:         {ofBatches, onEndpoint(realm.MayPublish), unaudited | ofPrograms},
	perdurepb.Messages_Browse_FullMethodName:          {ofWatch, onEndpoint(realm.MayBrowse), unaudited},

	perdurepb.Messages_GetKeys_FullMethodName:   {ofKeys, onEndpoint(realm.MaySubscribe), unaudited | ofPrograms},
	perdurepb.Messages_WatchKeys_FullMethodName: {ofWatch, onEndpoint(realm.MaySubscribe), unaudited | ofPrograms},

	// To create a durable, the handler asks for realm.MayCreateDurables too.
	perdurepb.Messages_Subscribe_FullMethodName:       {ofSettlements, onEndpoint(realm.MaySubscribe), unaudited | holding | ofPrograms},
	perdurepb.Messages_SubscribeInTurn_FullMethodName: {ofSettlements, onEndpoint(realm.MaySubscribe), unaudited | holding | ofPrograms},

	perdurepb.Messages_Take_FullMethodName: {ofReceipts, onEndpoint(realm.MaySubscribe), unaudited | ofPrograms},

	perdurepb.Messages_Join_FullMethodName:      {ofSmallFrames, onClusterOfEndpoint(realm.MayCoordinate), unaudited | holding | ofPrograms},
	perdurepb.Admin_ListRosters_FullMethodName:  {ofNames, aboutStore, unaudited},
	perdurepb.Admin_ReleaseGroup_FullMethodName: {ofNames, onClusterOfEndpoint(realm.MayAdminister), 0},

	perdurepb.Messages_Inbox_FullMethodName: {ofSmallFrames, onEndpoint(realm.MayPublish), unaudited | ofPrograms},
	perdurepb.Messages_Reply_FullMethodName: {ofBatches, onEndpoint(realm.MaySubscribe), unaudited | ofPrograms},

	perdurepb.Admin_GetRealm_FullMethodName:          {ofNames, onRealm(realm.MayReadRealm), unaudited},
	perdurepb.Admin_PlanRealm_FullMethodName:         {ofDocument, onRealm(realm.MayReadRealm), unaudited | byView | survey},
	perdurepb.Admin_ApplyRealm_FullMethodName:        {ofDocument, onRealm(realm.MayWriteRealm), 0},
	perdurepb.Admin_ApplyRealmKeeping_FullMethodName: {ofDocument, onRealm(realm.MayWriteRealm), 0},
	perdurepb.Admin_RealmHistory_FullMethodName:      {ofNames, onRealm(realm.MayReadRealm), unaudited | byView},
	perdurepb.Admin_LockRealm_FullMethodName:         {ofNames, onRealm(realm.MayWriteRealm), 0},
	perdurepb.Admin_UnlockRealm_FullMethodName:       {ofNames, onRealm(realm.MayWriteRealm), 0},
	perdurepb.Admin_CoreServers_FullMethodName:       {ofNames, onRealm(realm.MayReadRealm), unaudited},
	perdurepb.Admin_ChangeCoreServers_FullMethodName: {ofTexts, onRealm(realm.MayWriteRealm), byView},
	perdurepb.Admin_RemoveServer_FullMethodName:      {ofNames, onRealm(realm.MayWriteRealm), 0},
	perdurepb.Admin_Status_FullMethodName:            {ofNames, onRealm(realm.MayReadRealm), unaudited | diagnosis | survey},
	perdurepb.Admin_Stats_FullMethodName:             {ofNames, onRealm(realm.MayReadRealm), unaudited},
	perdurepb.Admin_PutUser_FullMethodName:           {ofNames, onRealm(realm.MayWriteRealm), byView},
	perdurepb.Admin_RemoveUser_FullMethodName:        {ofNames, onRealm(realm.MayWriteRealm), byView},
	perdurepb.Admin_ListUsers_FullMethodName:         {ofNames, onRealm(realm.MayWriteRealm), unaudited | byView},
	perdurepb.Admin_ExportUsers_FullMethodName:       {ofNames, orBackup(onRealm(realm.MayWriteRealm)), byView},

	perdurepb.Admin_SuspendCluster_FullMethodName: {ofNames, onCluster, byView},
	perdurepb.Admin_ResumeCluster_FullMethodName:  {ofNames, onCluster, byView},
	perdurepb.Admin_LeadCluster_FullMethodName:    {ofNames, onCluster, byView},
	perdurepb.Admin_VerifyCluster_FullMethodName:  {ofNames, onCluster, byView},
	perdurepb.Admin_SaveCluster_FullMethodName:    {ofDocument, orBackup(onCluster), 0},
	perdurepb.Admin_LoadCluster_FullMethodName:    {ofState, onCluster, 0},
	perdurepb.Admin_ForceQuorum_FullMethodName:    {ofNames, onGroup, 0},
	perdurepb.Admin_SetReadOnly_FullMethodName:    {ofNames, onGroup, byView},
	perdurepb.Admin_PauseLink_FullMethodName:      {ofNames, onAllClusters, byView},
	perdurepb.Admin_HoldLinks_FullMethodName:      {ofTexts, orBackup(onAllClusters), unaudited}, // its handler records only changes
	perdurepb.Admin_RaiseLevel_FullMethodName:     {ofNames, onGroup, byView},

	perdurepb.Admin_ListSites_FullMethodName:   {ofNames, onRealm(realm.MayReadRealm), unaudited},
	perdurepb.Admin_SwitchSite_FullMethodName:  {ofNames, onGroup, byView},
	perdurepb.Admin_ReleaseSite_FullMethodName: {ofNames, onGroup, byView},
	perdurepb.Admin_PromoteSite_FullMethodName: {ofNames, onRealm(realm.MayWriteRealm), 0},
	perdurepb.Admin_SiteLost_FullMethodName:    {ofDocument, onCluster, 0},

	perdurepb.Admin_ListStores_FullMethodName:        {ofNames, aboutStore, unaudited},
	perdurepb.Admin_ListDurables_FullMethodName:      {ofNames, aboutStore, unaudited},
	perdurepb.Admin_AskGateway_FullMethodName:        {ofTexts, onRealm(realm.MayReadRealm), unaudited},
	perdurepb.Admin_ListClients_FullMethodName:       {ofNames, onRealm(realm.MayReadRealm), unaudited},
	perdurepb.Admin_DeleteDurable_FullMethodName:     {ofNames, onStore, 0},
	perdurepb.Admin_DeleteIdleDurable_FullMethodName: {ofNames, onStore, 0},
	perdurepb.Admin_Purge_FullMethodName:             {ofNames, onStore, 0},
	perdurepb.Admin_PurgeMessages_FullMethodName:     {ofTexts, onStore, 0},
	perdurepb.Admin_PauseDurable_FullMethodName:      {ofNames, onStore, 0},
	perdurepb.Admin_RewindDurable_FullMethodName:     {ofNames, onStore, 0},
	perdurepb.Admin_EnsureDurable_FullMethodName:     {ofTexts, toDeclare, ofPrograms},
	perdurepb.Admin_ChangeDurable_FullMethodName:     {ofTexts, toDeclare, ofPrograms},
	perdurepb.Admin_UnsubscribeOnce_FullMethodName:   {ofNames, onEndpoint(realm.MayCreateDurables), ofPrograms},
	perdurepb.Admin_Unsubscribe_FullMethodName:       {ofNames, onEndpoint(realm.MayCreateDurables), ofPrograms},
	perdurepb.Admin_EnsureEndpoint_FullMethodName:    {ofDocument, onRealm(realm.MayWriteRealm), byView | ofPrograms},

	perdurepb.Admin_DisconnectClient_FullMethodName:   {ofNames, onAllClusters, 0},
	perdurepb.Admin_DeadLetters_FullMethodName:        {ofIDs, onStore, unaudited},
	perdurepb.Admin_RecoverMessages_FullMethodName:    {ofOneBatch, onStore, 0},
	perdurepb.Admin_MoveMessages_FullMethodName:       {ofOneBatch, onStore, 0},
	perdurepb.Admin_RedriveDeadLetters_FullMethodName: {ofIDs, onStore, 0},
	perdurepb.Admin_PurgeDeadLetters_FullMethodName:   {ofIDs, onStore, 0},

	perdurepb.Admin_ReadState_FullMethodName:    {ofNames, onAllClusters, 0},
	perdurepb.Admin_MarkLoaded_FullMethodName:   {ofNames, onAllClusters, 0},
	perdurepb.Admin_DiscardState_FullMethodName: {ofNames, onAllClusters, 0},
	perdurepb.Admin_StopServer_FullMethodName:   {ofNames, onAllClusters, 0},

	perdurepb.Admin_Events_FullMethodName:       {ofNames, onRealm(realm.MayReadRealm), unaudited | diagnosis},
	perdurepb.Admin_LogLevels_FullMethodName:    {ofNames, onRealm(realm.MayReadRealm), unaudited | diagnosis},
	perdurepb.Admin_SetLogLevels_FullMethodName: {ofNames, onAllClusters, 0},
	perdurepb.Admin_Diagnose_FullMethodName:     {ofNames, onAllClusters, unaudited | diagnosis},

	perdurepb.Relay_Reach_FullMethodName: {ofNames, anyUser, unaudited | diagnosis},

	healthpb.Health_Check_FullMethodName: {ofProbe, nil, unaudited},
	healthpb.Health_List_FullMethodName:  {ofProbe, nil, unaudited},
	healthpb.Health_Watch_FullMethodName: {ofProbe, nil, unaudited},
}

// methodNamed returns the entry of a method. A call that is to be relayed has the sizes of the method
// that it wraps, and the server that carries it out applies the rule.
func methodNamed(name string) (m method, ok bool) {
	name, relayed := strings.CutPrefix(name, perdurepb.RelayedPrefix)
	m, ok = methods[name]
	if !relayed {
		return m, ok
	}
	if !ok { // the other server may run a later version
		m.sizes = ofState
	}
	return method{sizes: m.sizes, rule: anyUser}, true
}

// mustBeGuarded panics if a method of a gRPC server has no entry in methods, or if its entry lacks a size.
func mustBeGuarded(g *grpc.Server) {
	for service, info := range g.GetServiceInfo() {
		for _, m := range info.Methods {
			name := "/" + service + "/" + m.Name
			if most := methods[name].sizes; most.first <= 0 || m.IsClientStream != (most.later > 0) {
				panic("server: the table of methods does not say who may call " + name + ", or how large its requests may be")
			}
		}
	}
}

//go:build unix

package virtual

// objects are what a call can name in a virtual host. The letters of a decision follow this order.
var objects = []string{
	"the store of messages", "a queue's durable", "a queue's plain name", "a dead-letter buffer",
	"the store of the topology", "its map",
	"the store of letters", "its durable",
	"the delayed messages",
}

// ofBuffer is the position of the dead-letter buffer among the objects. The delayed messages have its letter.
const ofBuffer = 3

// The outcomes of a call.
const (
	works   = 'w' // it succeeds, and all messages stay
	purges  = 'P' // it succeeds, and deletes the messages of its object. The durable of letters has none at that moment
	refused = 'R' // the error names the virtual host, and the right command
	fails   = '-' // it fails as on any other store, for example because it needs a map
)

// decision says what a call means for each object.
type decision struct {
	outcomes string
	// request has further fields of an RPC, in protobuf's text format, or the body of a route. variables lists the words that stand for values.
	request string
	call    func(*host, object) error // replaces the request, if a first frame shows nothing
	undo    func(*host, object) error // after a success
}

// decisions has the RPCs by their names, and the routes by their API and operation. A word after a space marks another form of the call.
var decisions = map[string]decision{
	"Resolve":      {outcomes: "wwww ww ww"},
	"ListStores":   {outcomes: "wwww ww ww"},
	"ListDurables": {outcomes: "wwww ww ww", request: `name: "$DURABLE"`},
	"ListRosters":  {outcomes: "wwww ww ww"},
	"Stats":        {outcomes: "wwww ww ww"},
	"Browse":       {outcomes: "wwww ww ww"},
	"GetKeys":      {outcomes: "---- ww --", request: `keys: "head"`},
	"WatchKeys":    {outcomes: "---- ww --"},
	"DeadLetters":  {outcomes: "RRRR -- ww"},
	"SaveCluster":  {outcomes: "wwww ww ww", call: save},
	"SiteLost":     {outcomes: "---- -- --"},
	"Inbox":        {outcomes: "wwww ww ww", request: `secret: "0123456789abcdef0123456789abcdef"`},
	"Reply":        {outcomes: "wwww ww ww"},

	"Publish":             {outcomes: "wwww RR RR", call: publish},
	"Publish transaction": {outcomes: "wwww RR RR", call: transact},
	"Publish deletion":    {outcomes: "---- RR --", call: deleteKeys},
	"RecoverMessages":     {outcomes: "wwww RR ww", request: `of_publisher: true`},
	"LoadCluster":         {outcomes: "---- RR RR", call: load},
	"MoveMessages":        {outcomes: "---R RR RR", request: `to: "$DURABLE"`}, // its route makes valid requests

	"Subscribe":       {outcomes: "-wwR -- RR", request: `open {idle: true}`},
	"SubscribeInTurn": {outcomes: "-wwR -- RR", request: `open {idle: true}`},
	"Take":            {outcomes: "-wwR -- RR"},
	"Join":            {outcomes: "wwww RR ww", call: join},
	"ReleaseGroup":    {outcomes: "wwww -- ww", request: `group: "$STORE"`},

	"EnsureEndpoint":        {outcomes: "---- -- --", request: `name: "side"`},
	"EnsureDurable":         {outcomes: "-wwR Rw Rw"},
	"EnsureDurable own":     {outcomes: "wwww RR RR", request: `durable: "tap" kind: KIND_SHARED`, undo: deleteTap},
	"ChangeDurable":         {outcomes: "-RRR RR RR", request: `matcher: '{"other":true}'`},
	"ChangeDurable reset":   {outcomes: "-RRR RR RR", request: `rules: "{}"`},
	"ChangeDurable expiry":  {outcomes: "-RRR RR RR", request: `rules: '{$RULES,"durable_ttl":"1h"}'`},
	"ChangeDurable timeout": {outcomes: "-wwR RR RR", request: `rules: '{$RULES,"ack_timeout":"1h"}'`},
	"DeleteDurable":         {outcomes: "-RRR RR RR"},
	"DeleteIdleDurable":     {outcomes: "-RRR RR RR", request: `matched: $MATCHED`},
	"Unsubscribe":           {outcomes: "wRRR RR RR", request: `durable_id: $NUMBER`},
	"Unsubscribe id":        {outcomes: "wRRw RR RR", call: unsubscribeByID}, // no call tells the id of a dead-letter buffer
	"UnsubscribeOnce":       {outcomes: "-RRR RR RR", request: `key: "$KEY"`},
	"Purge":                 {outcomes: "PPPP RR PP"},
	"PurgeMessages":         {outcomes: "PPPP RR PP", call: purgeByID},
	"PauseDurable":          {outcomes: "-wwR RR RR", request: `paused: true`, undo: resume},
	"RewindDurable":         {outcomes: "RRRR RR RR", request: `from {id: 1}`},
	"SetReadOnly":           {outcomes: "wwww ww ww", request: `read_only: true`, undo: allowWrites},
	"PurgeDeadLetters":      {outcomes: "RRRR RR RR"},
	"RedriveDeadLetters":    {outcomes: "RRRR RR RR", call: redrive},
	"RedriveDeadLetters to": {outcomes: "wwww RR RR", request: `store: "failed"`},

	"admin.purgeStore":         {outcomes: "PPPP RR PP"},
	"admin.purgeStoreMessages": {outcomes: "PPPP RR PP", request: `{"ids": [$IDS]}`},
	"admin.purgeDurable":       {outcomes: "-PPP -R -P"},
	"admin.purgeMessages":      {outcomes: "-PPP -R -P", request: `{"ids": [$IDS]}`},
	"admin.deleteDurable":      {outcomes: "-RRR -R -R"},
	"admin.pauseDurable":       {outcomes: "-wwR -R -R", undo: resume},
	"admin.resumeDurable":      {outcomes: "-wwR -w -w"},
	"admin.rewindDurable":      {outcomes: "-RRR -R -R", request: `{"from_id": "1"}`},
	"admin.changeDurable":      {outcomes: "-RRR -R -R", request: `{"rules": {}}`},
	"admin.publish":            {outcomes: "wwww RR RR", request: `{"messages": [$MESSAGE]}`},
	"admin.redriveDeadLetters": {outcomes: "RRRR RR RR"},
	"admin.purgeDeadLetters":   {outcomes: "RRRR RR RR"},
	"admin.moveAMQPMessages":   {outcomes: "-ww- -- --", call: moveThereAndBack},
	"admin.deleteAMQPQueue":    {outcomes: "-P-- -- --", call: deleteQueue},

	"data.publish":       {outcomes: "wwww RR RR", request: `{"messages": [$MESSAGE]}`},
	"data.publishJoined": {outcomes: "wwww RR RR", request: `{"publishes": [{"messages": [$MESSAGE]}]}`},
	"data.transact":      {outcomes: "wwww RR RR", request: `{"publish": [{"endpoint": "$STORE", "messages": [$MESSAGE]}]}`},
	"data.request":       {outcomes: "---- RR RR", request: `{"message": $MESSAGE}`},
	"data.createDurable": {outcomes: "-wwR -- -w", request: `{"kind": "shared"}`},
	"data.subscribeTo":   {outcomes: "---- -- --", request: `{"subjects": ["$STORE"]}`},
	"data.changeDurable": {outcomes: "-RRR -R -R", request: `{"matcher": {"other": true}}`},
	"data.deleteDurable": {outcomes: "-RRR -R -R"},
	"data.receive":       {outcomes: "-wwR -- -R", request: `{"lease": "1s", "wait": "0s"}`},
	"data.settle":        {outcomes: "-PPR -- -R", call: settle},
	"data.transact ack":  {outcomes: "-PPR -- -R", call: settleInTransaction},
	"data.reply":         {outcomes: "---- -- --", request: `{"receipt": "none", "message": {}}`},
	"data.putKey":        {outcomes: "---- -R --", request: `{"body": "x"}`},
	"data.deleteKey":     {outcomes: "---- -R --"},
}

// elsewhere has the calls that name no store, endpoint or durable. They treat a virtual host as a whole, name its queues, or do not concern it.
// The test checks the fields of their requests, and the paths of routes.
const elsewhere = `
	ResolveSubjects Reach GetRealm PlanRealm ApplyRealm ApplyRealmKeeping RealmHistory LockRealm UnlockRealm RaiseLevel
	SuspendCluster ResumeCluster LeadCluster VerifyCluster ForceQuorum PauseLink HoldLinks ReadState MarkLoaded DiscardState
	ListSites SwitchSite PromoteSite ReleaseSite ListClients DisconnectClient CoreServers ChangeCoreServers RemoveServer StopServer
	PutUser RemoveUser ListUsers ExportUsers Status Events AskGateway LogLevels SetLogLevels Diagnose

	admin.logIn admin.logOut admin.suspendCluster admin.resumeCluster admin.leadCluster admin.verifyCluster admin.saveCluster admin.createBackup
	admin.pauseLink admin.resumeLink admin.switchSite admin.promoteSite admin.releaseSite admin.disconnectClient admin.removeServer admin.setLogLevels
	admin.validateRealm admin.planRealm admin.applyRealm admin.upgradeRealm admin.publishAMQP
	admin.setAMQPPolicy admin.deleteAMQPPolicy admin.setAMQPQueueType

	data.publishTo data.publishJoinedTo data.requestTo
`

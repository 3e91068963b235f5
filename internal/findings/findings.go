package findings

// The kinds that concern a server or the realm.
const (
	DiskHung     = "disk-hung"
	DiskSlow     = "disk-slow"
	CutOff       = "cut-off"
	Memory       = "memory"
	CallsWait    = "calls-wait"
	BackupFailed = "backup-failed"
	VirtualHost  = "virtual-host"
	LinkStalled  = "link-stalled"
	Sites        = "sites"
	AwaitsData   = "awaits-data"
	PassedOver   = "passed-over"
	NotCore      = "not-core"

	PublishersRefused = "publishers-refused"
)

// The kinds that usually concern a cluster.
const (
	DiskFull         = "disk-full"
	Damage           = "damage"
	Standby          = "standby"
	SharedServer     = "shared-server"
	ResizeStalled    = "resize-stalled"
	DefinitionWaits  = "definition-waits"
	LevelWaits       = "level-waits"
	Loading          = "loading"
	StoreMoving      = "store-moving"
	CostlyMatchers   = "costly-matchers"
	WorkersStuck     = "workers-stuck"
	DeadLettersStuck = "dead-letters-stuck"
	KeysStuck        = "keys-stuck"
	SetAside         = "set-aside"
	LostInPromotion  = "lost-in-promotion"
	NothingToRecover = "nothing-to-recover"
)

// Finding is one warning of a status. The zero value means that nothing is wrong.
type Finding struct {
	Kind    string
	Server  string // empty unless the finding concerns one server
	Text    string
	Advice  string // empty if Text includes it
	Problem bool   // an operator should act now
}

// String returns the finding as the lists of warnings and problems have it.
func (f Finding) String() string {
	if f.Advice == "" {
		return f.Text
	}
	return f.Text + "; " + f.Advice
}

// Warnings returns a finding for each text that is not empty.
func Warnings(kind string, texts ...string) (list []Finding) {
	for _, text := range texts {
		if text != "" {
			list = append(list, Finding{Kind: kind, Text: text})
		}
	}
	return list
}

// Problems is Warnings for what needs an operator now.
func Problems(kind string, texts ...string) []Finding {
	list := Warnings(kind, texts...)
	for i := range list {
		list[i].Problem = true
	}
	return list
}

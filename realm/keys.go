package realm

import (
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/message"
)

// The keys of a definition. A new key needs a field, one row here, and one in keyHelp. Mark its form with since and
// add the name to LaterKeys, so that no earlier release gets a definition that it cannot read. Defaults
// are in Realm.fill. The checks that go beyond a form are in the files validate*.go. Package catalog
// must also carry the field through the log: see its definition.go.

var realmKeys = keyTable[Realm]{
	keyOf("realm", textForm, func(r *Realm) *string { return &r.Name }),
	keyOf("sites", listOf(siteKeys, siteKeys.inBraces).since("sites"), func(r *Realm) *[]Location { return &r.Sites }),
	keyOf("clusters", listOf(clusterKeys, clusterKeys.inLines), func(r *Realm) *[]Cluster { return &r.Clusters }),
	keyOf("endpoints", listOf(endpointKeys, endpointKeys.inLines).readWith(itemsOf(decoder.endpoint)), func(r *Realm) *[]Endpoint { return &r.Endpoints }),
	keyOf("links", listOf(linkKeys, linkKeys.inBraces).since("links"), func(r *Realm) *[]Link { return &r.Links }),
	keyOf("amqp", amqpForm.since("amqp"), func(r *Realm) *[]VirtualHost { return &r.VirtualHosts }),
	keyOf("read_write", windowsForm, func(r *Realm) *[]Window { return &r.ReadWrite }),
	keyOf("security", securityForm.since("security"), func(r *Realm) **Security { return &r.Security }),
}

// Marshal has its own order for these two tables.
var (
	writtenRealmKeys  = realmKeys.leading("realm", "read_write")
	writtenIssuerKeys = issuerKeys.leading("url", "audiences")
)

var siteKeys = keyTable[Location]{
	keyOf("name", textForm, func(l *Location) *string { return &l.Name }),
	keyOf("servers", textsForm, func(l *Location) *[]string { return &l.Servers }),
	keyOf("core", textsForm, func(l *Location) *[]string { return &l.Core }),
}

var clusterKeys = slices.Concat(keyTable[Cluster]{
	keyOf("name", textForm, func(c *Cluster) *string { return &c.Name }),
	keyOf("durability", required(oneOf[Durability](durabilityWords), plain), func(c *Cluster) *Durability { return &c.Durability }),
	keyOf("profile", required(oneOf[Profile](profileWords), plain), func(c *Cluster) *Profile { return &c.Tuning.Profile }),
}, tuningRows(), keyTable[Cluster]{
	keyOf("backup", required(decoder.backup, plain), func(c *Cluster) *Backup { return &c.Backup }),
	keyOf("read_write", windowsForm, func(c *Cluster) *[]Window { return &c.ReadWrite }),
	keyOf("sites", textsForm.since("sites"), func(c *Cluster) *[]string { return &c.Sites }),
	keyOf("standby", optional(oneOf[Standby](standbyWords), plain).since("sites"), func(c *Cluster) *Standby { return &c.Standby }),
	keyOf("standby_log", optional(sizeFrom(1), FormatSize).since("sites"), func(c *Cluster) *int64 { return &c.StandbyLog }),
	keyOf("services", listOf(serviceKeys, serviceKeys.inBraces), func(c *Cluster) *[]Service { return &c.Services }),
	keyOf("stores", listOf(storeKeys, storeKeys.inLines), func(c *Cluster) *[]Store { return &c.Stores }),
})

// tuningKeys are the times of a cluster, each with its range.
var tuningKeys = []struct {
	name      string
	low, high time.Duration
	field     func(*Tuning) *time.Duration
}{
	{"tick", time.Millisecond, time.Second, func(t *Tuning) *time.Duration { return &t.Tick }},
	{"heartbeat", time.Millisecond, 10 * time.Second, func(t *Tuning) *time.Duration { return &t.Heartbeat }},
	{"election_timeout", 10 * time.Millisecond, time.Minute, func(t *Tuning) *time.Duration { return &t.ElectionTimeout }},
	{"client_heartbeat", 10 * time.Millisecond, 10 * time.Minute, func(t *Tuning) *time.Duration { return &t.ClientHeartbeat }},
	{"client_timeout", 20 * time.Millisecond, time.Hour, func(t *Tuning) *time.Duration { return &t.ClientTimeout }},
	{"sync_interval", time.Millisecond, time.Minute, func(t *Tuning) *time.Duration { return &t.SyncInterval }},
	{"suspend_grace", time.Millisecond, 10 * time.Minute, func(t *Tuning) *time.Duration { return &t.SuspendGrace }},
}

func tuningRows() (rows keyTable[Cluster]) {
	for _, k := range tuningKeys {
		rows = append(rows, keyOf(k.name, durationForm, func(c *Cluster) *time.Duration { return k.field(&c.Tuning) }))
	}
	return rows
}

var serviceKeys = keyTable[Service]{
	keyOf("name", textForm, func(s *Service) *string { return &s.Name }),
	keyOf("server", textForm, func(s *Service) *string { return &s.Server }),
	{name: "weight", form: weightForm.sinceIf("no-lead", func(s Service) bool { return s.NoLead })},
	keyOf("description", textForm, func(s *Service) *string { return &s.Description }),
	keyOf("prefer", scalar(decoder.truth, unlessZero(plain[bool]), plain).since("prefer"), func(s *Service) *bool { return &s.Prefer }),
	keyOf("voter", voterForm.since("voter"), func(s *Service) *bool { return &s.Reader }),
	keyOf("durability", ownDurabilityForm.since("service-durability"), func(s *Service) *Durability { return &s.Durability }),
}

// The durability of a store depends on its cluster. So Diff and Uses deal with it themselves.
var storeKeys = keyTable[Store]{
	keyOf("name", textForm, func(s *Store) *string { return &s.Name }),
	keyOf("durability", ownDurabilityForm, func(s *Store) *Durability { return &s.Durability }),
	keyOf("publisher_mode", required(oneOf[PublisherMode](modeWords), plain), func(s *Store) *PublisherMode { return &s.PublisherMode }),
	keyOf("byte_limit", storeSize, func(s *Store) *int64 { return &s.ByteLimit }),
	keyOf("message_limit", storeCount, func(s *Store) *int64 { return &s.MessageLimit }),
	keyOf("max_message_size", required(sizeFrom(1), FormatSize), func(s *Store) *int64 { return &s.MaxMessageSize }),
	keyOf("dynamic_durable_limit", storeCount, func(s *Store) *int64 { return &s.DynamicDurableLimit }),
	keyOf("unwanted", unwantedForm.since("unwanted"), func(s *Store) *bool { return &s.RefuseUnwanted }),
	keyOf("maps", mapsForm.since("maps"), func(s *Store) *bool { return &s.IndependentMaps }),
	keyOf("compression", compressionForm, func(s *Store) *message.Compression { return &s.Compression }),
	keyOf("read_write", windowsForm, func(s *Store) *[]Window { return &s.ReadWrite }),
	keyOf("retention", retentionForm.sinceIf("rules", Retention.Any).needs("safe", retentionDiscards), func(s *Store) *Retention { return &s.Retention }),
	keyOf("durables", listOf(durableKeys, durableText).readWith(itemsOf(decoder.durable)), func(s *Store) *[]Durable { return &s.Durables }),
	keyOf("templates", listOf(templateKeys, templateKeys.inBraces), func(s *Store) *[]Template { return &s.Templates }),
}

var retentionForm = scalar(retentionKeys.read, Retention.String, Retention.shown).
	destroying("messages that it no longer covers and no durable wants", Retention.cuts)

func retentionDiscards(u *usage, key string, r *Retention) bool {
	return r.Refuse || r.Any() && u.source.has(join(u.path(key), "discard"))
}

var retentionKeys = keyTable[Retention]{
	keyOf("time", optionalDuration, func(r *Retention) *time.Duration { return &r.Time }),
	keyOf("bytes", optionalSize, func(r *Retention) *int64 { return &r.Bytes }),
	keyOf("messages", optionalCount, func(r *Retention) *int64 { return &r.Messages }),
	keyOf("discard", eitherForm("oldest", "refuse"), func(r *Retention) *bool { return &r.Refuse }),
}

var durableKeys = append(keyTable[Durable]{
	keyOf("name", textForm, func(d *Durable) *string { return &d.Name }),
	keyOf("template", optionalText.since("queues"), func(d *Durable) *string { return &d.Template }),
	keyOf("type", kindForm, func(d *Durable) *Kind { return &d.Kind }),
	keyOf("matcher", matcherForm, func(d *Durable) *string { return &d.Matcher }).causing(newMatcher),
	keyOf("subjects", subjectsForm, func(d *Durable) *[]string { return &d.Subjects }),
	keyOf("prefetch", prefetchForm, func(d *Durable) *int { return &d.Prefetch }),
}, embedded(ruleKeys.without(durableTTL), func(d *Durable) *Rules { return &d.Rules })...)

var templateKeys = append(keyTable[Template]{
	keyOf("name", textForm, func(t *Template) *string { return &t.Name }),
	keyOf("type", kindForm, func(t *Template) *Kind { return &t.Kind }),
	keyOf("prefetch", prefetchForm, func(t *Template) *int { return &t.Prefetch }),
	keyOf("own_rules", oneOrMoreForm.since("queues"), func(t *Template) *[]string { return &t.OwnRules }),
	keyOf("dead_letter_stores", oneOrMoreForm.since("queues"), func(t *Template) *[]string { return &t.DeadLetterStores }).causing(newLetterStores),
}, embedded(ruleKeys, func(t *Template) *Rules { return &t.Rules })...)

// durableTTL is the rule that only templates have.
const durableTTL = "durable_ttl"

var ruleKeys = keyTable[Rules]{
	keyOf("key", optionalText.since("rules"), func(r *Rules) *string { return &r.Key }),
	keyOf("key_order", optionalFlag.since("rules"), func(r *Rules) *bool { return &r.KeyOrder }),
	keyOf("priorities", optional(numberIn(2, mostPriorities), plain).since("queues").sinceIf("many-priorities", manyPriorities),
		func(r *Rules) *int { return &r.Priorities }),
	keyOf("priority", optionalText.since("queues"), func(r *Rules) *string { return &r.Priority }),
	keyOf("message_ttl", optionalDuration.since("rules"), func(r *Rules) *time.Duration { return &r.MessageTTL }).causing(newTTL),
	keyOf("message_limit", optionalCount.since("rules"), func(r *Rules) *int64 { return &r.MessageLimit }).causing(newMessageLimit),
	keyOf("byte_limit", optionalSize.since("rules"), func(r *Rules) *int64 { return &r.ByteLimit }).causing(newByteLimit),
	keyRow[Rules]{name: "discard", form: ruleDiscardForm, take: takeDiscard}.causing(newDiscard),
	keyOf("spare_held", optionalFlag.since("queues"), func(r *Rules) *bool { return &r.SpareHeld }),
	keyOf("max_deliveries", optional(numberIn(1, maxTries), plain).since("rules"), func(r *Rules) *int { return &r.MaxDeliveries }),
	keyOf("dead_letter", optionalText.since("rules"), func(r *Rules) *string { return &r.DeadLetter }).causing(newDeadLetter),
	keyOf("dead_letter_expired", lettersForm("expired"), func(r *Rules) *bool { return &r.DeadLetterExpired }),
	keyOf("dead_letter_discarded", lettersForm("discarded"), func(r *Rules) *bool { return &r.DeadLetterDiscarded }),
	keyOf("discard_failed", optionalFlag.since("rules"), func(r *Rules) *bool { return &r.DiscardFailed }),
	keyOf("backoff", backoffForm.since("rules"), func(r *Rules) *[]time.Duration { return &r.Backoff }),
	keyOf("ack_timeout", optionalDuration.since("rules"), func(r *Rules) *time.Duration { return &r.AckTimeout }),
	keyOf("redelivery", optional(decoder.redelivery, plain).since("rules"), func(r *Rules) *Redelivery { return &r.Redelivery }),
	keyOf("group_lease", optionalDuration.since("rules"), func(r *Rules) *time.Duration { return &r.GroupLease }),
	keyOf(durableTTL, deleting(optionalDuration, "durables that were unused for longer").since("rules"), func(r *Rules) *time.Duration { return &r.DurableTTL }),
}

// decoder.endpoint adds the key template, which is short for templates.
var endpointKeys = keyTable[Endpoint]{
	keyOf("name", textForm, func(e *Endpoint) *string { return &e.Name }),
	keyOf("store", textForm, func(e *Endpoint) *string { return &e.Store }),
	keyOf("templates", textsForm, func(e *Endpoint) *[]string { return &e.Templates }),
	keyOf("default_durable", textForm, func(e *Endpoint) *string { return &e.DefaultDurable }),
	keyOf("subscribers", subscribersForm, func(e *Endpoint) *map[string]string { return &e.Subscribers }),
	{name: "durables", form: reachForm.since("durables")},
	keyOf("subjects", subjectsForm, func(e *Endpoint) *[]string { return &e.Subjects }),
}

// A lower limit concerns pairs, which may come from another link. So Diff finds that loss itself.
var linkKeys = keyTable[Link]{
	keyOf("name", textForm, func(l *Link) *string { return &l.Name }),
	keyOf("from", oneOrMoreForm, func(l *Link) *[]string { return &l.From }),
	keyOf("to", oneOrMoreForm, func(l *Link) *[]string { return &l.To }),
	keyOf("matcher", matcherForm, func(l *Link) *string { return &l.Matcher }),
	keyOf("subjects", subjectsForm, func(l *Link) *[]string { return &l.Subjects }),
	keyOf("relay", scalar(decoder.truth, unlessZero(plain[bool]), plain), func(l *Link) *bool { return &l.Relay }),
	keyOf("message_ttl", optionalDuration, func(l *Link) *time.Duration { return &l.MessageTTL }),
	keyOf("message_limit", optionalCount, func(l *Link) *int64 { return &l.MessageLimit }),
	keyOf("byte_limit", optionalSize, func(l *Link) *int64 { return &l.ByteLimit }),
	keyOf("discard", linkDiscardForm, func(l *Link) *LinkRules { return &l.LinkRules }),
}

var amqpKeys = keyTable[[]VirtualHost]{
	keyOf("vhosts", listOf(virtualHostKeys, virtualHostKeys.inBraces), func(list *[]VirtualHost) *[]VirtualHost { return list }),
}

var virtualHostKeys = keyTable[VirtualHost]{
	keyOf("name", textForm, func(v *VirtualHost) *string { return &v.Name }),
	keyOf("cluster", textForm, func(v *VirtualHost) *string { return &v.Cluster }),
	keyOf("durability", ownDurabilityForm, func(v *VirtualHost) *Durability { return &v.Durability }),
	keyOf("byte_limit", storeSize, func(v *VirtualHost) *int64 { return &v.ByteLimit }),
	keyOf("max_message_size", required(sizeFrom(1), FormatSize), func(v *VirtualHost) *int64 { return &v.MaxMessageSize }),
	keyOf("quorum_defaults", quorumForm.since("quorum_defaults"), func(v *VirtualHost) *QuorumDefaults { return &v.QuorumDefaults }),
	keyOf("compression", compressionForm, func(v *VirtualHost) *message.Compression { return &v.Compression }),
	keyOf("description", textForm.since("patterns"), func(v *VirtualHost) *string { return &v.Description }),
	keyOf("tags", tagsForm, func(v *VirtualHost) *string { return &v.Tags }),
}

var securityKeys = keyTable[Security]{
	keyOf("roles", listOf(roleKeys, roleKeys.inLines), func(s *Security) *[]Role { return &s.Roles }),
	keyOf("users", listOf(userKeys, userKeys.inLines), func(s *Security) *[]User { return &s.Users }),
	keyOf("issuers", listOf(issuerKeys, writtenIssuerKeys.inLines), func(s *Security) *[]Issuer { return &s.Issuers }),
}

var roleKeys = keyTable[Role]{
	keyOf("name", textForm, func(r *Role) *string { return &r.Name }),
	keyOf("allow", grantsForm, func(r *Role) *[]Grant { return &r.Allow }),
}

var userKeys = keyTable[User]{
	keyOf("name", textForm.sinceIf("audiences", func(name string) bool { return strings.HasPrefix(name, "_") }), func(u *User) *string { return &u.Name }),
	keyOf("tags", tagsForm, func(u *User) *string { return &u.Tags }),
	keyOf("roles", textsForm, func(u *User) *[]string { return &u.Roles }),
	keyOf("allow", grantsForm, func(u *User) *[]Grant { return &u.Allow }),
}

var grantKeys = keyTable[Grant]{
	keyOf("may", required(itemsOf(oneOf[Permission](permissionWords)), inBrackets(plain[Permission])), func(g *Grant) *[]Permission { return &g.May }),
	keyOf("endpoints", textsForm, func(g *Grant) *[]string { return &g.Endpoints }),
	keyOf("stores", textsForm, func(g *Grant) *[]string { return &g.Stores }),
	keyOf("clusters", textsForm, func(g *Grant) *[]string { return &g.Clusters }),
	keyOf("vhost", textForm.since("patterns"), func(g *Grant) *string { return &g.VHost }),
	keyOf("configure", textForm.since("patterns"), func(g *Grant) *string { return &g.Configure }),
	keyOf("write", textForm.since("patterns"), func(g *Grant) *string { return &g.Write }),
	keyOf("read", textForm.since("patterns"), func(g *Grant) *string { return &g.Read }),
}

var issuerKeys = keyTable[Issuer]{
	keyOf("url", textForm, func(i *Issuer) *string { return &i.URL }),
	keyOf("audience", textForm, func(i *Issuer) *string { return &i.Audience }),
	keyOf("audiences", audiencesForm.since("audiences"), func(i *Issuer) *string { return &i.Audiences }),
	keyOf("keys", textForm, func(i *Issuer) *string { return &i.Keys }),
	keyOf("user_claim", textForm, func(i *Issuer) *string { return &i.UserClaim }),
	keyOf("roles_claim", textForm, func(i *Issuer) *string { return &i.RolesClaim }),
}

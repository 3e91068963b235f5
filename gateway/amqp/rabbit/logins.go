package rabbit

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/realm"
)

// A user must never get more than it had in RabbitMQ. So only a pattern for all names becomes a permission on the whole virtual host.
// Every release knows these. Where they give less than RabbitMQ did, the user also gets its three patterns.
// For example, write ".*" with read "^orders" gives publish, and the patterns.

const (
	withoutLogins = "users and permissions move only on request"
	askForLogins  = "run perdure amqp import with --users"
)

var (
	allNames = []string{".*", "^.*", ".*$", "^.*$", "(.*)", "^(.*)$", "^"}
	noNames  = []string{"", "^$"}
)

// Logins are the users of a file.
type Logins struct {
	Users    []*User    // in the order of the file
	Outside  []*User    // those that lack a permission on the only virtual host of the import, and may have had one
	Lacking  []Omission // a program may fail without these
	Needless []Omission // none does without these
}

// User is a user that Perdure can have.
type User struct {
	Name     string
	May      map[string][]realm.Permission // by virtual host
	Patterns []realm.Grant                 // where May gives less than RabbitMQ did
	Tags     []string                      // those that RabbitMQ knows
	Warnings []string

	password string
	digest   *passwords.Digest
}

// HasPassword reports whether the file has a password of the user, or its digest.
func (u *User) HasPassword() bool { return u.password != "" || u.HasDigest() }

// HasDigest reports whether the file has only the digest.
func (u *User) HasDigest() bool { return u.digest != nil }

// Hash returns what servers keep of the password.
func (u *User) Hash() string {
	if u.HasDigest() {
		return u.digest.Wrap()
	}
	return passwords.Hash([]byte(u.password))
}

// Matches reports whether a stored hash certainly has the password of the file.
func (u *User) Matches(hash string) bool {
	if u.HasDigest() {
		return u.digest.WrappedIn(hash)
	}
	return u.HasPassword() && passwords.Verify(hash, []byte(u.password))
}

// OfLogins reports whether an omission of [Read] concerns what [Broker.Logins] decides.
func (o Omission) OfLogins() bool {
	return o.Kind == "user" || o.Kind == "permission" || o.Kind == "topic permission"
}

// Logins returns the users. If Read has got a virtual host, these are only those with a permission on it.
func (b *Broker) Logins() (*Logins, error) {
	permitted, err := b.byUser("permissions", b.file.Permissions)
	if err != nil {
		return nil, err
	}
	topics, err := b.byUser("topic_permissions", b.file.TopicPermissions)
	if err != nil {
		return nil, err
	}
	l, seen := &Logins{}, map[string]bool{}
	for i, a := range b.file.Users {
		if a.Name == "" || seen[a.Name] {
			return nil, fmt.Errorf("entry %d of users needs a name that no other entry has", i+1)
		}
		seen[a.Name] = true
		if b.only != "" && permitted[a.Name] == nil {
			var outside Logins
			_ = outside.add(a, nil, nil) // the import does not take this user, so its mistakes do not count
			l.Outside = append(l.Outside, outside.Users...)
			continue
		}
		if err := l.add(a, permitted[a.Name], topics[a.Name]); err != nil {
			return nil, fmt.Errorf("user %q: %w", a.Name, err)
		}
	}
	for _, p := range b.file.Permissions {
		if host := b.hostOf(p); !seen[p.User] && host != "" {
			l.lack(host, "permission", p.User, "the file does not have its user", "export the definitions of the whole broker")
		}
	}
	return l, nil
}

// hostOf returns the virtual host of a permission, or "" if the import does not take it.
func (b *Broker) hostOf(p permission) string {
	if host := cmp.Or(p.VHost, b.only, b.file.Original); b.only == "" || b.only == host {
		return host
	}
	return ""
}

// patterns are a checked permission. Only a topic permission has an exchange, and it lacks configure.
type patterns struct{ host, exchange, configure, write, read string }

// byUser checks the permissions that the file has under a key.
func (b *Broker) byUser(key string, list []permission) (map[string][]patterns, error) {
	all, ofTopics := map[string][]patterns{}, key == "topic_permissions"
	for i, p := range list {
		configure, hasConfigure := p.Configure.(string)
		write, hasWrite := p.Write.(string)
		read, hasRead := p.Read.(string)
		switch host := b.hostOf(p); {
		case host == "":
		case !hasWrite || !hasRead:
			return nil, fmt.Errorf("entry %d of %s needs write and read as texts", i+1, key)
		case !ofTopics && !hasConfigure:
			return nil, fmt.Errorf("entry %d of %s needs configure as a text", i+1, key)
		case !ofTopics && slices.ContainsFunc(all[p.User], func(earlier patterns) bool { return earlier.host == host }):
			return nil, fmt.Errorf("entry %d of %s is the second one for user %q in virtual host %q; remove one", i+1, key, p.User, host)
		default:
			all[p.User] = append(all[p.User], patterns{host, p.Exchange, configure, write, read})
		}
	}
	return all, nil
}

func (l *Logins) lack(host, kind, name, why, do string) {
	l.Lacking = append(l.Lacking, Omission{VHost: host, Kind: kind, Name: name, Why: why, Do: do})
}

func (l *Logins) add(a account, permitted, topics []patterns) error {
	switch {
	case a.Name == "guest":
		l.Needless = append(l.Needless, Omission{
			Kind: "user", Name: a.Name, Why: "RabbitMQ confines guest to its own machine, and Perdure cannot", Do: "give its programs a user of their own",
		})
		return nil
	case realm.ValidName(a.Name) != nil || strings.Contains(a.Name, ":"):
		l.lack("", "user", a.Name, "its name is too long, begins with _, or has a colon", "rename it in the file and in its programs")
		return nil
	}
	u := &User{Name: a.Name, May: map[string][]realm.Permission{}}
	unusable, err := u.readPassword(a)
	if err = cmp.Or(err, u.readTags(a.Tags)); err != nil {
		return err
	}
	if unusable != "" {
		l.lack("", "user", a.Name, unusable, "set its password again with rabbitmqctl change_password, and export the definitions again")
		return nil
	}
	if given, _ := a.Limits.(map[string]any); len(given) > 0 {
		l.Needless = append(l.Needless, Omission{
			Kind: "limit", Name: "of user " + a.Name, Why: "a user has no limits of its own", Do: "limit its virtual hosts with byte_limit",
		})
	}
	for _, p := range permitted {
		l.permit(u, p, topics)
	}
	l.Users = append(l.Users, u)
	return nil
}

// readPassword returns why Perdure cannot take the password, or "". Neither result has a secret.
func (u *User) readPassword(a account) (unusable string, _ error) {
	var given [3]string
	for i, v := range []any{a.Password, a.Hash, a.Algorithm} {
		text, ok := v.(string)
		if v != nil && !ok {
			return "", errors.New("password, password_hash and hashing_algorithm must be texts; put them in quotes")
		}
		given[i] = text
	}
	password, hash, algorithm := given[0], given[1], strings.TrimPrefix(given[2], "rabbit_password_hashing_")
	switch {
	case password != "" && hash != "":
		return "", errors.New("it has both password and password_hash; remove one")
	case hash != "":
		digest, err := passwords.ParseDigest(cmp.Or(algorithm, "sha256"), hash)
		if err != nil {
			return "its password_hash cannot be used: " + err.Error(), nil
		}
		u.digest = &digest
	case len(password) > passwords.MaxBytes:
		return fmt.Sprintf("its password has more than %d bytes", passwords.MaxBytes), nil
	case password == "":
		u.Warnings = append(u.Warnings, "it has no password, so it needs a certificate or a token")
	case utf8.RuneCountInString(password) < passwords.MinCharacters:
		u.Warnings = append(u.Warnings, fmt.Sprintf("its password has fewer than %d characters; change it with perdure user passwd", passwords.MinCharacters))
	}
	u.password = password
	return "", nil
}

// readTags reads a list, or the text with commas that RabbitMQ exported before 3.9.
func (u *User) readTags(tags any) error {
	list, isList := tags.([]any)
	if !isList && tags != nil {
		list = []any{tags}
	}
	for _, item := range list {
		text, ok := item.(string)
		if !ok {
			return errors.New("tags must be a text, or a list of texts")
		}
		for tag := range strings.SplitSeq(text, ",") {
			tag = strings.TrimSpace(tag)
			switch tag {
			case "", "none":
			case "management", "monitoring":
				u.Tags = append(u.Tags, tag)
			case "administrator", "policymaker", "impersonator":
				u.Tags = append(u.Tags, tag)
				u.Warnings = append(u.Warnings, "the tag "+tag+" does not give administer, which covers a whole cluster; grant that with perdure realm edit")
			default:
				u.Warnings = append(u.Warnings, fmt.Sprintf("the tag %.40q is unknown, and has no effect; only monitoring and administrator give read-realm", tag))
			}
		}
	}
	return nil
}

// monitors reports whether a tag gives read-realm.
func monitors(tag string) bool { return tag == "monitoring" || tag == "administrator" }

// permit gives a user its permission in a virtual host.
func (l *Logins) permit(u *User, p patterns, topics []patterns) {
	const advice = "if the user may have the whole virtual host, grant that with perdure realm edit; or give its programs a virtual host of their own"
	if strings.HasSuffix(p.host, "*") {
		l.lack(p.host, "permission", u.Name, "a grant would take the * of this name for a pattern", "rename the virtual host in the file and in its programs")
		return
	}
	configures, writes, reads := matchesAll(p.configure), matchesAll(p.write), matchesAll(p.read)
	binds, byTopic := writes && reads, false
	for _, t := range topics {
		if t.host == p.host && (!matchesAll(t.write) || !matchesAll(t.read)) {
			writes, binds, byTopic = writes && matchesAll(t.write), false, true
			l.lack(p.host, "topic permission", u.Name+" on "+t.exchange, "Perdure has no permissions for routing keys, so it withholds what they limit", advice)
		}
	}
	var may []realm.Permission
	if writes {
		may = append(may, realm.MayPublish)
	}
	if reads {
		may = append(may, realm.MaySubscribe)
	}
	if configures && binds {
		may = append(may, realm.MayCreateDurables)
	}
	if may != nil {
		u.May[p.host] = may
	}
	narrow := func(text string) bool { return !matchesAll(text) && !slices.Contains(noNames, text) }
	exact := may != nil && configures == binds && !slices.ContainsFunc([]string{p.configure, p.write, p.read}, narrow)
	if exact || byTopic { // patterns would give what the topic permissions limit
		return
	}
	g := realm.Grant{VHost: p.host, Configure: p.configure, Write: p.write, Read: p.read}
	if err := realm.CheckPatterns(g); err != nil {
		l.lack(p.host, "permission", u.Name, err.Error(), "write the pattern in the syntax of RE2, and import the file again")
		return
	}
	u.Patterns = append(u.Patterns, g)
}

func matchesAll(pattern string) bool { return slices.Contains(allNames, pattern) }

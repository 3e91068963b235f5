//go:build integration

package amqpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/rabbit"
	"github.com/perdure/perdure/realm"
)

// TestRightsAreWhatWasAsked draws changes of one user's rights, through the API, imports and the definition.
// After each, the user tries what it can do. The listing must cover that. After a request or an import, it must be what that asked for.
func TestRightsAreWhatWasAsked(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			onProvisioned(t, 1, func(t *testing.T, tools []tool) {
				w := &rightsWorld{tool: tools[0], rng: rand.New(rand.NewPCG(seed, 0)), given: map[string]*patterns{}, done: map[string]int{}}
				w.admin = admin.New(w.Connect(client.WithCredentials(client.Password("root", rootPassword))))
				for _, host := range drawnHosts {
					w.createHost(host)
				}
				for step := range 60 {
					what := w.change()
					pass(time.Second)
					w.check(fmt.Sprintf("step %d, %s", step, what))
				}
				if w.done["accepted"] < 10 || w.done["refused"] == 0 || w.done["can"] < 10 {
					t.Errorf("the draws have shown little: %v", w.done)
				}
			})
		})
	}
}

const drawnUser, drawnPassword = "eve", "password of eve"

var (
	drawnHosts    = []string{"one", "two"}
	drawnNames    = []string{"a", "b"}
	drawnPatterns = []string{"", ".*", ".*", "^a", "^b"}
	drawnTags     = []string{"", "management", "monitoring", "policymaker", "administrator"}
)

type patterns struct {
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
}

func (p patterns) allow(right realm.Right, name string) bool {
	text := realm.Grant{Configure: p.Configure, Write: p.Write, Read: p.Read}.Pattern(right)
	return text != "" && regexp.MustCompile(text).MatchString(name)
}

type rightsWorld struct {
	tool
	rng   *rand.Rand
	admin *admin.Client

	hasPassword bool
	// These have what the last successful request gave. They are nil after a grant by hand.
	given map[string]*patterns // by virtual host
	tag   *string
	done  map[string]int
}

func draw[T any](w *rightsWorld, from []T) T { return from[w.rng.IntN(len(from))] }

func (w *rightsWorld) drawPatterns() patterns {
	return patterns{draw(w, drawnPatterns), draw(w, drawnPatterns), draw(w, drawnPatterns)}
}

// accepts sends a request, and reports whether it has succeeded.
func (w *rightsWorld) accepts(request, body string) bool {
	status, answer := w.ask(request, body)
	if status > 299 && !slices.Contains([]int{400, 404, 409}, status) {
		w.T.Fatalf("%s: %d %s", request, status, answer)
	}
	w.done[map[bool]string{true: "accepted", false: "refused"}[status < 300]]++
	return status < 300
}

func (w *rightsWorld) createHost(host string) {
	w.expect("PUT /vhosts/"+host, "", 201)
	for _, name := range drawnNames {
		w.await("GET /aliveness-test/"+host, 200)
		w.expect("PUT /queues/"+host+"/"+name, "{}", 201)
		w.expect("PUT /exchanges/"+host+"/"+name, `{"type":"fanout"}`, 201)
	}
}

// apply edits the definition, as an operator does by hand.
func (w *rightsWorld) apply(edit func(*realm.Realm), options ...client.ApplyOption) error {
	document := must(realm.EditAccess("realm.yaml", w.realm().Document, func(r *realm.Realm) error {
		edit(r)
		return nil
	}))
	if document == nil {
		return nil
	}
	_, err := w.admin.ApplyRealm(w.T.Context(), document, "realm.yaml", options...)
	return err
}

// change makes a random change, and describes it.
func (w *rightsWorld) change() string {
	host, tag := draw(w, drawnHosts), draw(w, drawnTags)
	switch kind := draw(w, []string{"put", "put", "delete", "tag", "tag", "import", "import", "import", "grant", "grant", "remove user", "remove host"}); kind {
	case "put":
		p := w.drawPatterns()
		if w.accepts("PUT /permissions/"+host+"/"+drawnUser, string(must(json.Marshal(p)))) {
			w.given[host] = &p
		}
		return fmt.Sprint("put ", host, p)
	case "delete":
		if w.accepts("DELETE /permissions/"+host+"/"+drawnUser, "") {
			w.given[host] = &patterns{}
		}
		return "delete " + host
	case "tag":
		if w.accepts("PUT /users/"+drawnUser, fmt.Sprintf(`{"password":%q,"tags":%q}`, drawnPassword, tag)) {
			w.noteTag(tag)
		}
		return "tag " + tag
	case "import":
		return w.importFile(tag)
	case "grant":
		return w.grantByHand(host)
	case "remove user":
		w.removeUser()
	default:
		w.replaceHost(host)
	}
	return "a removal, or one of " + host
}

func (w *rightsWorld) noteTag(tag string) {
	w.hasPassword = true
	security := must(realm.Parse("", w.realm().Document)).Security
	if !security.AllowsSomewhere(realm.Subject{Name: drawnUser}, realm.MayAdminister) || tag == "" { // otherwise the request may only have kept a tag
		w.tag = &tag
	}
}

// importFile does what perdure amqp import --users does.
func (w *rightsWorld) importFile(tag string) string {
	given := map[string]*patterns{}
	var entries []string
	for _, host := range drawnHosts {
		if p := w.drawPatterns(); w.rng.IntN(4) > 0 {
			given[host] = &p
			entries = append(entries, fmt.Sprintf(`{"user":%q,"vhost":%q,"configure":%q,"write":%q,"read":%q}`, drawnUser, host, p.Configure, p.Write, p.Read))
		}
	}
	text := fmt.Sprintf(`{"vhosts":[{"name":"one"},{"name":"two"}],"users":[{"name":%q,"password":%q,"tags":%q}],"permissions":[%s]}`,
		drawnUser, drawnPassword, tag, strings.Join(entries, ","))
	file, hashes, document := must(rabbit.Read([]byte(text), "")), map[string]string{}, w.realm().Document
	for _, u := range must(w.admin.ExportUsers(w.T.Context())) {
		hashes[u.Name] = u.Hash
	}
	plan := rabbit.PlanAccess(must(realm.Parse("", document)), file.Hosts, must(file.Logins()), hashes)
	must(w.admin.ApplyRealm(w.T.Context(), must(realm.SetAccess("import", document, plan.Hosts, plan.Users)), "import"))
	for _, step := range plan.Changes {
		if step.Login != nil {
			must(0, w.admin.ImportUser(w.T.Context(), admin.UserHash{Name: step.Name, Hash: step.Login.Hash()}))
			w.hasPassword = true
		}
	}
	if len(plan.Lacking) > 0 { // the command ends with 3, and may have made the other changes
		w.given, w.tag = map[string]*patterns{}, nil
		return "an incomplete import of " + text
	}
	w.noteTag(tag)
	for _, host := range drawnHosts {
		if given[host] != nil {
			w.given[host] = given[host]
		} else if w.given[host] != nil {
			w.given[host] = &patterns{}
		}
	}
	return "import " + text
}

func (w *rightsWorld) grantByHand(host string) string {
	may := []realm.Permission{draw(w, []realm.Permission{realm.MayPublish, realm.MaySubscribe, realm.MayBrowse, realm.MayCreateDurables})}
	g := draw(w, []realm.Grant{
		{May: may, Endpoints: []string{"amqp." + host}}, {May: may, Stores: []string{"amqp." + host}}, {May: may, Endpoints: []string{"amqp.*"}},
		{VHost: host, Read: "^b"}, {May: []realm.Permission{realm.MayAdminister}, Clusters: []string{"*"}}, {May: []realm.Permission{realm.MayReadRealm}},
	})
	must(0, w.apply(func(r *realm.Realm) {
		if at := slices.IndexFunc(r.Security.Users, func(u realm.User) bool { return u.Name == drawnUser }); at >= 0 {
			r.Security.Users[at].Allow = append(r.Security.Users[at].Allow, g)
		}
	}))
	w.given, w.tag = map[string]*patterns{}, nil
	return "grant " + g.String()
}

// removeUser also lists a new user of the same name.
func (w *rightsWorld) removeUser() {
	remove := func(r *realm.Realm) { rabbit.DeleteUser(r, drawnUser) }
	listed := strings.Contains(string(w.realm().Document), drawnUser)
	if w.rng.IntN(2) == 0 || !listed {
		w.accepts("DELETE /users/"+drawnUser, "")
	} else {
		if err := w.apply(remove); errors.Is(err, client.ErrWouldDelete) != w.hasPassword {
			w.T.Fatalf("the removal of a user without leave to delete gets %v", err)
		}
		must(0, w.apply(remove, client.AllowDelete()))
	}
	must(0, w.apply(func(r *realm.Realm) {
		r.Security.Users = append(r.Security.Users, realm.User{Name: drawnUser, Tags: "management"})
	}))
	w.loggedIn(drawnUser, drawnPassword).expect("GET /whoami", "", 401, "password is wrong")
	w.expect("PUT /users/"+drawnUser, fmt.Sprintf(`{"password":%q,"tags":""}`, drawnPassword), 204)
	w.hasPassword, w.tag = true, new("")
	for _, host := range drawnHosts {
		w.given[host] = &patterns{}
	}
}

// replaceHost removes a virtual host, and creates another one of the same name.
func (w *rightsWorld) replaceHost(host string) {
	err := w.apply(func(r *realm.Realm) {
		r.VirtualHosts = slices.DeleteFunc(r.VirtualHosts, func(v realm.VirtualHost) bool { return v.Name == host })
	}, client.AllowDelete())
	if errors.Is(err, client.ErrRealmInvalid) { // it has left a grant
		w.expect("DELETE /vhosts/"+host, "", 204)
	} else {
		must(0, err)
	}
	w.createHost(host)
	if !strings.Contains(string(w.realm().Document), "amqp.*") {
		w.given[host] = &patterns{}
	}
}

// can reports whether the user has a right on a name.
func (w *rightsWorld) can(host string, right realm.Right, name string) bool {
	dial := func(_, address string) (net.Conn, error) { return w.Dial(w.T.Context(), address) }
	login := []amqp091.Authentication{&amqp091.PlainAuth{Username: drawnUser, Password: drawnPassword}}
	c, err := amqp091.DialConfig("amqp://"+w.AMQPAddr(), amqp091.Config{Dial: dial, SASL: login, Vhost: host})
	if err != nil {
		return false
	}
	defer func() { _ = c.Close() }() // the server may have closed it
	ch := must(c.Channel())
	switch right {
	case realm.ToConfigure:
		_, err = ch.QueueDeclare(name+".new", true, false, false, false, nil)
	case realm.ToWrite:
		_ = ch.Publish(name, "", false, false, amqp091.Publishing{}) // the next method shows a refusal
		err = ch.Confirm(false)
	default:
		_, _, err = ch.Get(name, false)
	}
	return err == nil
}

// browses reports whether the user reads a queue with the Go client.
func (w *rightsWorld) browses(host, name string) bool {
	c := w.Connect(client.WithCredentials(client.Password(drawnUser, drawnPassword)))
	defer func() { _ = c.Close(w.T.Context()) }() // it has only read
	for _, err := range c.Browse(w.T.Context(), "amqp."+host, client.OfDurable(name)) {
		return err == nil
	}
	return true
}

func (w *rightsWorld) check(when string) {
	if !w.hasPassword {
		return
	}
	for _, host := range drawnHosts {
		var listed patterns
		_, answer := w.ask("GET /permissions/"+host+"/"+drawnUser, "")
		must(0, json.Unmarshal([]byte(answer), &listed))
		for _, name := range drawnNames {
			for right := realm.ToConfigure; right <= realm.ToRead; right++ {
				can, shown := w.can(host, right, name) || right == realm.ToRead && w.browses(host, name), listed.allow(right, name)
				if given := w.given[host]; can && !shown || given != nil && (can != shown || can != given.allow(right, name)) {
					w.T.Fatalf("%s: %v on %s in %s is %t; the listing has %v, and the last request gave %v\n%s", when, right, name, host, can, listed, given, w.realm().Document)
				}
				if can {
					w.done["can"]++
				}
			}
		}
	}
	user, tags := w.loggedIn(drawnUser, drawnPassword), w.expect("GET /users/"+drawnUser+"?columns=tags", "", 200)
	administers, _ := user.ask("GET /definitions", "")
	monitors, _ := user.ask("GET /nodes", "")
	understated := administers == 200 && !strings.Contains(tags, "administrator") ||
		monitors == 200 && !strings.Contains(tags, "administrator") && !strings.Contains(tags, "monitoring")
	exceeds := w.tag != nil && (administers == 200 || (monitors == 200) != (*w.tag == "monitoring" || *w.tag == "administrator"))
	if understated || exceeds {
		w.T.Fatalf("%s: the user has %s, and gets %d for the definitions and %d for the nodes\n%s", when, tags, administers, monitors, w.realm().Document)
	}
}

func TestPatternsNeedATag(t *testing.T) {
	onProvisioned(t, 1, func(_ *testing.T, tools []tool) {
		n, shop := tools[0], tools[0].loggedIn("shop", "secret")
		n.expect("PUT /users/shop", `{"password":"secret","tags":""}`, 201)
		n.expect("PUT /permissions/%2F/shop", ownQueues, 201)
		for _, pattern := range Patterns() {
			request := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(strings.ReplaceAll(pattern, "{vhost}", "%2F"), "shop")
			if r := (route{pattern: pattern}); !r.public() {
				shop.expect(request, "", 401, "the tag management")
			}
		}
		n.expect("PUT /users/shop", `{"password":"secret","tags":"management"}`, 204)
		shop.expect("PUT /queues/%2F/shop", "{}", 201)
	})
}

func TestGrantsFromBeforeAVirtualHostDoNotOpenIt(t *testing.T) {
	onProvisioned(t, 1, func(t *testing.T, tools []tool) {
		n, root := tools[0], client.WithCredentials(client.Password("root", rootPassword))
		n.Apply(string(n.realm().Document)+"    - {name: former, allow: [{vhost: team, read: '.*'}]}\n", root)
		n.changesNothing("PUT /vhosts/team", "", 409, "former")
		n.expect("DELETE /users/former", "", 204)
		n.expect("PUT /vhosts/team", "", 201)
		if !n.Audited("vhost.set", "CONFLICT") || n.Audited("INTERNAL") {
			t.Error("the audit log lacks the reason of the refusal")
		}
	})
}

func TestAToolDoesNotUndoARotation(t *testing.T) {
	onProvisioned(t, 1, func(t *testing.T, tools []tool) {
		n := tools[0]
		n.expect("PUT /users/shop", `{"password":"the old one","tags":""}`, 201)
		must(0, admin.New(n.Connect(client.WithCredentials(client.Password("root", rootPassword)))).RotatePassword(t.Context(), "shop", "the new one", time.Hour))
		n.expect("PUT /users/shop", `{"password":"the old one","tags":""}`, 409, "send the new one")
		n.expect("PUT /users/shop", `{"password":"the new one","tags":""}`, 204)
		for _, password := range []string{"the old one", "the new one"} {
			n.loggedIn("shop", password).expect("GET /whoami", "", 200)
		}
	})
}

func TestBackupShowsAsAdministrator(t *testing.T) {
	onProvisioned(t, 1, func(_ *testing.T, tools []tool) {
		n, root := tools[0], client.WithCredentials(client.Password("root", rootPassword))
		n.Apply(string(n.realm().Document)+"    - {name: saver, allow: [{may: [backup]}]}\n", root)
		n.shows("/users/saver?columns=tags", `{"tags":["administrator"]}`)
		n.changesNothing("PUT /users/saver", `{"tags":"monitoring"}`, 409, "backup")
	})
}

package realm_test

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/realm"
)

const queued = `realm: r
clusters:
  - name: main
    services: [{name: m1, server: s1}]
    stores:
      - name: jobs
        durables:
          - {name: full, type: shared, message_limit: 100, discard: refuse}
          - {name: careful, type: shared, byte_limit: 2MiB, message_ttl: 2h, dead_letter: failed, dead_letter_expired: true, dead_letter_discarded: true}
          - {name: mail, template: bounded}
          - {name: prices, type: last-value}
        templates:
          - {name: bounded, type: shared, prefetch: 9, priorities: 10, message_limit: 500, max_deliveries: 5, dead_letter: failed,
             durable_ttl: 1h, own_rules: all}
          - {name: ordered, type: shared, key_order: true, key: customer, byte_limit: 1KiB, discard: refuse, own_rules: all, dead_letter_stores: [other]}
          - {name: strict, type: standard, dead_letter: failed, dead_letter_expired: true, own_rules: [backoff, discard_failed]}
      - name: failed
      - name: other
`

func templateOf(t *testing.T, name string) *realm.Template {
	_, s := parse(t, queued).Store("jobs")
	template, ok := s.Template(name)
	if !ok {
		t.Fatalf("no template %s", name)
	}
	return &template
}

// Text writes each field of the rules, and ParseRules reads it back.
func TestTextOfEveryRule(t *testing.T) {
	for i := range reflect.TypeFor[realm.Rules]().NumField() {
		var r realm.Rules
		switch f := reflect.ValueOf(&r).Elem().Field(i); f.Kind() {
		case reflect.Bool:
			f.SetBool(true)
		case reflect.String:
			f.SetString(`a "b" <é>`)
		case reflect.Uint8:
			f.SetUint(2)
		case reflect.Slice:
			r.Backoff = append(r.Backoff, 1500e6, 1e3)
		default:
			f.SetInt(7)
		}
		if again, err := realm.ParseRules(r.Text()); err != nil || !r.Any() || !reflect.DeepEqual(again, r) {
			t.Errorf("%s: %s gives %+v, %v", reflect.TypeOf(r).Field(i).Name, r.Text(), again, err)
		}
	}
}

func TestOwnRules(t *testing.T) {
	const shared = realm.BuiltinShared
	for _, tc := range [][3]string{ // the template, the text, and the rules in force or a part of the error
		{shared, ``, `{}`},
		{shared, ` null `, `{}`},
		{shared, `{"backoff":null,"key_order":false,"message_limit":0,"dead_letter":"","discard":"oldest","redelivery":"any"}`, `{}`},
		{shared, `{"byte_limit":1e6,"message_limit":5.0,"priorities":"4","backoff":"1 day"}`,
			`{"priorities":4,"message_limit":5,"byte_limit":1000000,"backoff":["24h0m0s"]}`},
		{shared, `{"byte_limit":"1KiB","durable_ttl":"5m"}`, `{"byte_limit":1024,"durable_ttl":"5m0s"}`},
		{shared, `{"message_ttl":5}`, `rules.message_ttl: 5 has no unit`},
		{shared, `{"message_limit":1.5}`, `rules.message_limit: is a number with a fraction`},
		{shared, `{"message_limit":99999999999999999999}`, `rules.message_limit: is 99999999999999999999; write`},
		{shared, `{"backoff":["1s","1ms"]}`, `rules.backoff[1]: is 1ms; use 10ms`},
		{shared, `{"backoff":["1s",null]}`, `rules.backoff[1]: is empty where a duration is needed`},
		{shared, `{"spare_held":"true"}`, `rules.spare_held: is text; write true or false`},
		{shared, `{"spare_held":null,"spare_held":true}`, `rules.spare_held: is given a second time`},
		{shared, `{"maxDeliveries":null}`, `rules.maxDeliveries: unknown key; did you mean "max_deliveries"?`},
		{shared, `[]`, `rules: is a list; write a JSON object`},
		{shared, `{} {}`, `rules: is not JSON`},
		{shared, `{priorities: 3}`, `rules: is not JSON`},
		{shared, "{\"key\":\"\xff\"}", `rules: is not UTF-8`},
		{shared, `{"key":` + strings.Repeat("[", 4000) + strings.Repeat("]", 4000) + `}`, `rules.key: is a list where text is needed`},
		{shared, strings.Repeat(" ", realm.MaxRulesText) + `{}`, `rules: has 8194 bytes; use at most 8KiB`},
		{shared, `{"priorities":257}`, `rules.priorities: is 257; write a whole number from 2 to 256`},
		{shared, `{"max_deliveries":3}`, `{"max_deliveries":3}`},
		{shared, `{"dead_letter_expired":true}`, `rules.dead_letter_expired: needs a store`},
		{shared, `{"message_limit":5,"discard":"refuse"}`, `{"message_limit":5,"discard":"refuse"}`},
		{shared, `{"dead_letter":"failed"}`, `own_rules: all, dead_letter_stores: [failed]}`},
		{realm.BuiltinStandard, `{"priorities":3}`, `rules.priorities: is not for type standard`},
		{realm.BuiltinLastValue, `{"key":"article"}`, `{"key":"article"}`},
		{realm.BuiltinMap, `{"spare_held":true}`, `rules.spare_held: is not for type map`},
		{realm.BuiltinPubSub, `{"durable_ttl":"61s"}`, `rules.durable_ttl: is 1m1s, above the limit of template "ftl.pubsub.template"; use at most 1m0s`},
		{"bounded", `{"priority":"p","message_limit":500,"discard_failed":true}`,
			`{"priorities":10,"priority":"p","message_limit":500,"max_deliveries":5,"discard_failed":true,"durable_ttl":"1h0m0s"}`},
		{"bounded", `{"priorities":11}`, `rules.priorities: is 11, above the limit`},
		{"bounded", `{"max_deliveries":6}`, `rules.max_deliveries: is 6, above the limit`},
		{"bounded", `{"message_limit":0}`, `rules.message_limit: would switch off message_limit: 500 of template "bounded"`},
		{"bounded", `{"dead_letter":""}`, `rules.dead_letter: would switch off`},
		{"bounded", `{"dead_letter":"other"}`, `rules.dead_letter: template "bounded" does not allow store "other"`},
		{"bounded", `{"dead_letter":"failed","discard_failed":true}`, `rules.discard_failed: is given beside dead_letter`},
		{"bounded", `{"key_order":true}`, `does not go with key_order, because`},
		{"ordered", `{"dead_letter":"other","discard":"newest"}`, `{"key":"customer","key_order":true,"byte_limit":1024,"discard":"newest","dead_letter":"other"}`},
		{"ordered", `{"key_order":false}`, `rules.key_order: would switch off`},
		{"ordered", `{"discard":"oldest"}`, `{"key":"customer","key_order":true,"byte_limit":1024,"discard":"refuse"}`}, // the leader records it apart
		{"ordered", `{"priority":"p"}`, `rules.priority: does not go with key_order`},
		{"strict", `{"message_ttl":"1s"}`,
			`rules.message_ttl: is not allowed by template "strict"; leave it out, or add it to the template's own_rules, which has backoff,`},
		{"strict", `{"discard_failed":true}`, `rules.discard_failed: would end the dead letters`},
	} {
		template := templateOf(t, tc[0])
		own, err := template.Own(tc[1])
		all := template.With(own)
		var problems *realm.Problems
		if err == nil && all.Text() != tc[2] || err != nil && (!errors.As(err, &problems) || len(*problems) != 1 || !strings.Contains(err.Error(), tc[2])) {
			t.Errorf("%s, %.100s: %s, %v; want %s", tc[0], tc[1], all.Text(), err, tc[2])
		}
	}
}

func TestBadRulesOfQueues(t *testing.T) {
	for _, tc := range [][3]string{
		{"key: customer", "priorities: 3", "templates[1].priorities: does not go with key_order, because an urgent message would have to wait"},
		{"message_limit: 100, ", "", "durables[0].discard: says what happens beyond a limit"},
		{"2h, dead_letter: failed", "2h", "durables[1].dead_letter_discarded: needs a store"},
		{"type: last-value", "type: last-value, priority: p", "durables[3].priority: is not for type last-value"},
		{"template: bounded", "template: bound", `durables[2].template: store "jobs" has no template "bound"; did you mean "bounded"?`},
		{"[backoff, ", "[backof, ", `templates[2].own_rules[0]: there is no rule "backof"; did you mean "backoff"?`},
		{"[backoff, ", "[priorities, ", "templates[2].own_rules[0]: priorities is not for type standard"},
		{"own_rules: all, dead_letter_stores", "dead_letter_stores", "templates[1].dead_letter_stores: has no effect"},
		{"[other]", "[jobs]", "templates[1].dead_letter_stores[0]: is the store itself"},
		{"- name: other", "- {name: other, durability: memory}", `templates[1].dead_letter_stores[0]: store "other" has durability memory`},
		{"- name: other", "- {name: other, durables: [{name: d, type: shared, dead_letter: jobs}]}", "in a circle (jobs, other, jobs)"},
		{"- name: other", "- name: other\nlinks: [{name: l, from: jobs, to: other, discard: refuse}]",
			`links[0].discard: says what happens beyond a limit, and there is none`},
	} {
		if _, err := realm.Parse("", []byte(edit(t, queued, tc[0], tc[1]))); !strings.Contains(fmt.Sprint(err), tc[2]) {
			t.Errorf("%s: %v; want %s", tc[1], err, tc[2])
		}
	}
}

func TestDurableNamesATemplate(t *testing.T) {
	for _, tc := range [][2]string{
		{"bounded", `shared 9 {"priorities":10,"message_limit":500,"max_deliveries":5,"dead_letter":"failed"}`},
		{"bounded, prefetch: 2, priorities: 20, message_limit: 0, discard_failed: true", `shared 2 {"priorities":20,"max_deliveries":5,"discard_failed":true}`},
		{"ordered, type: standard, key_order: false, discard: oldest", `standard 256 {"byte_limit":1024}`},
		{"ordered, byte_limit: 0", `shared 256 {"key":"customer","key_order":true}`},
		{"strict, discard_failed: true", `standard 1024 {"discard_failed":true}`},
		{realm.BuiltinPubSub, `standard 1024 {}`},
	} {
		r := parse(t, edit(t, queued, "template: bounded", "template: "+tc[0]))
		written, err := realm.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range []*realm.Realm{r, parse(t, string(written))} {
			_, s := r.Store("jobs")
			if d := s.Durable("mail"); fmt.Sprint(d.Kind, " ", d.Prefetch, " ", r.RulesOf("jobs", "mail", false, "").Text()) != tc[1] {
				t.Errorf("%s: %+v; want %s", tc[0], d, tc[1])
			}
		}
	}
	if _, stored, err := realm.Read("", []byte(queued)); err != nil || string(stored) != queued {
		t.Errorf("the stored document differs: %v\n%s", err, stored)
	}
}

func TestLossesOfQueues(t *testing.T) {
	const leaving = math.MaxInt64
	for _, tc := range []struct {
		old, new, detail string
		losses           map[string]int64 // what each keeps
	}{
		{"message_limit: 100", "message_limit: 10", "(publishers wait until the durable is below it)", nil},
		{"100, discard: refuse", "100", "discard: refuse -> oldest (deletes pending messages beyond the limits)", map[string]int64{"full": 100}},
		{"100, discard: refuse", "200, discard: newest", "(deletes pending messages beyond the limits)", map[string]int64{"full": 200}},
		{"100, discard: refuse", "100, dead_letter: failed, dead_letter_discarded: true", "(moves pending messages beyond the limits to store failed)", nil},
		{", message_limit: 100, discard: refuse", "", "discard: refuse -> none", nil},
		{"2MiB, message_ttl: 2h", "1MiB, message_ttl: 1h", "(moves pending messages that are older to store failed)", nil},
		{", dead_letter_discarded: true", "", "(deletes discarded messages that are not dead letters yet)", map[string]int64{"careful": leaving}},
		{"message_limit: 500", "message_limit: 50", "(deletes pending messages beyond it)", map[string]int64{"mail": 50, "bounded": 50}},
		{"byte_limit: 1KiB", "byte_limit: 1KB", "from durables that have their own discard)", map[string]int64{"ordered": 0}},
		{", dead_letter_stores: [other]", "", "dead letters: all kept -> only within retention", map[string]int64{realm.RetentionDurable: 0}},
		{"- {name: strict,", "# ", "may delete the messages that its rules have kept", map[string]int64{"strict": leaving}},
		{"- {name: ordered,", "# ", "may delete the messages that its rules have kept", map[string]int64{"ordered": 0, realm.RetentionDurable: 0}},
		{"name: full,", "name: full, subjects: eu,", "(for later messages; the backlog stays)", nil},
	} {
		old, next := parse(t, queued), parse(t, edit(t, queued, tc.old, tc.new))
		changes, losses := realm.Diff(old, next), realm.Deletions(old, next)
		if !strings.Contains(fmt.Sprint(changes), tc.detail) || len(losses) != len(tc.losses) ||
			len(slices.DeleteFunc(slices.Clone(changes), func(c realm.Change) bool { return !c.Destroys })) != len(losses) {
			t.Errorf("%s -> %s: %v\n%+v", tc.old, tc.new, changes, losses)
		}
		for _, d := range losses {
			if keeps, ok := tc.losses[d.Durable]; !ok || d.Keeps != keeps || d.Leaving != (keeps == leaving) {
				t.Errorf("%s -> %s: %+v", tc.old, tc.new, d)
			}
		}
	}
}

func TestOnlyQueuesGetAnotherMatcher(t *testing.T) {
	next := parse(t, edit(t, queued, "name: full,", "name: full, subjects: eu,", "name: prices,", "name: prices, subjects: eu,"))
	if problems := realm.CheckChangeWith(parse(t, queued), next, realm.Permitted{Matchers: true}); len(problems) != 1 ||
		!strings.Contains(problems[0].Message, `"prices" keeps all messages, which cannot change;`) {
		t.Errorf("%v", problems)
	}
}

func TestAdoptionReplacesTheRules(t *testing.T) {
	next := parse(t, queued)
	made := func(name, rules string) realm.Made {
		return realm.Made{Cluster: "main", Store: "jobs", Name: name, Kind: realm.Shared, Rules: rules}
	}
	changes, losses := realm.Adoptions(realm.Diff(nil, next), next, []realm.Made{made("mail", `{"message_limit":900}`), made("full", `{}`)})
	want := realm.Deletion{Path: "clusters[main].stores[jobs].durables[mail]", Cluster: "main", Store: "jobs", Durable: "mail", Keeps: 500, Adopted: true}
	if !slices.Equal(realm.Exported(losses), []realm.Deletion{want}) {
		t.Errorf("%+v", losses)
	}
	for _, c := range changes {
		if c.Destroys != (c.Path == want.Path) || c.Destroys && !strings.Contains(c.Detail, "message_limit: 900 -> 500 (deletes") {
			t.Errorf("%v", c)
		}
	}
}

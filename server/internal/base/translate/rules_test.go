//go:build integration

package translate_test

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/perduretest"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/store"
)

// Many files declare, convert or list each rule of a durable, and one that forgets a rule drops it without an error.
// So this test sets each field of realm.Rules, and looks for it at the end of each way. A new rule needs no line here,
// unless it is valid only beside another one: see companions.
func TestEachRuleReachesAllItsCopies(t *testing.T) {
	for field := range reflect.TypeFor[realm.Rules]().Fields() {
		t.Run(field.Name, func(t *testing.T) {
			rules, definition := sample(t, field)
			checkLevel(t, rules, definition)
			checkClients(t, rules)
			testnet.Bubble(t, func(t *testing.T) { checkServer(t, rules, field) })
		})
	}
}

// companions has the rules that some others need beside them.
var companions = []realm.Rules{
	{}, {MessageLimit: 9}, {DeadLetter: "letters"}, {MaxDeliveries: 9}, {KeyOrder: true}, {Redelivery: realm.RedeliverAfterLease},
	{DeadLetter: "letters", MessageLimit: 9},
}

// definitionWith returns a realm in which the template of the store "ruled" has the rules, and that of "open" has none.
// more has further keys of both templates.
func definitionWith(rules realm.Rules, more string) string {
	return fmt.Sprintf(`
realm: test
clusters:
  - name: main
    services: [{name: main-1, server: s1}]
    stores:
      - {name: letters}
      - {name: open, templates: [{name: t, type: shared%[2]s}]}
      - {name: ruled, templates: [{name: t, type: shared%[2]s, %[1]s}]}
endpoints:
  - {name: open, store: open, templates: [t]}
  - {name: ruled, store: ruled, templates: [t]}
`, strings.ReplaceAll(strings.Trim(rules.Text(), "{}"), `":`, `": `), more)
}

// sample returns valid rules in which a field is set, and a definition that has them.
func sample(t *testing.T, field reflect.StructField) (realm.Rules, *realm.Realm) {
	values := map[reflect.Kind]any{
		reflect.Bool: true, reflect.Uint8: 1, reflect.Int: 7, reflect.Int64: 7 * time.Minute,
		reflect.String: "letters", reflect.Slice: []time.Duration{time.Minute, time.Hour},
	}
	var problems []error
	for _, rules := range companions {
		reflect.ValueOf(&rules).Elem().FieldByIndex(field.Index).Set(reflect.ValueOf(values[field.Type.Kind()]).Convert(field.Type))
		definition, err := realm.Parse("realm.yaml", []byte(definitionWith(rules, "")))
		if err == nil {
			return rules, definition
		}
		problems = append(problems, err)
	}
	t.Fatalf("no companions make the rule valid: %v", problems)
	return realm.Rules{}, nil
}

// checkLevel compares the level that the catalog demands with the one that the cluster demands.
func checkLevel(t *testing.T, rules realm.Rules, definition *realm.Realm) {
	level, _ := catalog.LevelOf(definition)
	stored := translate.OwnRules(new(realm.Template), rules.Complete()).Rules
	needs := store.LevelOfRules(&statepb.RuleSet{Stores: []*statepb.StoreRules{{Templates: []*statepb.Rules{stored}}}})
	if max(uint32(needs), 1) != max(uint32(level), 1) {
		t.Errorf("the catalog demands level %d for %s, and store.LevelOfRules returns %v", level, rules.Text(), needs)
	}
}

// checkClients looks for the keys of the rules in the types of both packages, and in the labels of the console.
func checkClients(t *testing.T, rules realm.Rules) {
	var keys map[string]any
	if err := json.Unmarshal([]byte(rules.Text()), &keys); err != nil {
		t.Fatal(err)
	}
	for key := range keys {
		camel := regexp.MustCompile("_.").ReplaceAllStringFunc(key, func(s string) string { return strings.ToUpper(s[1:]) })
		declarations := map[string]string{
			"clients/python/src/perdure/_rules.py": "\n    " + key + ": ",
			"clients/typescript/src/rules.ts":      "\n  " + camel + "?: ",
		}
		if key != "durable_ttl" { // the console shows the time that remains instead
			declarations["gateway/console/static/pages/durable.js"] = " " + key + ": '"
		}
		for file, declaration := range declarations {
			text, err := os.ReadFile("../../../../" + file)
			if err != nil || !strings.Contains(string(text), declaration) {
				t.Errorf("%s lacks %q: %v", file, declaration, err)
			}
		}
	}
}

// checkServer creates durables with the rules, and asks the server which are in force.
func checkServer(t *testing.T, rules realm.Rules, field reflect.StructField) {
	definition := definitionWith(rules, ", own_rules: all, dead_letter_stores: [letters]")
	c := perduretest.Start(t, perduretest.MemoryNetwork(), perduretest.Realm(definition)).Connect(t)
	var own client.Rules
	if err := json.Unmarshal([]byte(rules.Text()), &own); err != nil {
		t.Fatal(err)
	}
	another := client.Rules{AckTimeout: time.Minute}
	if rules.AckTimeout != 0 {
		another = client.Rules{MessageTTL: time.Minute}
	}
	for _, way := range []struct {
		name, endpoint string
		own            client.Rules
	}{
		{"template", "ruled", client.Rules{}},
		{"own", "open", own},
		{"template-below-own", "ruled", another},
	} {
		s, err := c.Subscribe(t.Context(), way.endpoint, client.Durable(way.name), client.Shared(), client.WithRules(way.own))
		if err != nil {
			t.Fatalf("%s: %v", way.name, err)
		}
		got, err := realm.ParseRules(s.Rules().String())
		value := func(r realm.Rules) any { return reflect.ValueOf(r).FieldByIndex(field.Index).Interface() }
		if err != nil || !reflect.DeepEqual(value(got), value(rules)) {
			t.Errorf("%s: the rules %s arrive as %s: %v", way.name, rules.Text(), s.Rules(), err)
		}
	}
}

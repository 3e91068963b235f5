package translate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// OwnRules returns a result of [realm.Template.Own] as a part of a command. The state machine completes the priorities, because
// the present template comes before the defaults.
func OwnRules(t *realm.Template, own realm.Rules) *statepb.OwnRules {
	if own.Redelivery == realm.RedeliverAfterLease || own.GroupLease != 0 { // the machine tells the ways of redelivery by the lease
		own.Redelivery, own.GroupLease = realm.RedeliverAfterLease, cmp.Or(own.GroupLease, t.GroupLease, realm.DefaultGroupLease)
	}
	return &statepb.OwnRules{Rules: rulesWithoutIDs(own), DeadLetter: own.DeadLetter, DiscardFailed: own.DiscardFailed, MayDiscard: t.DiscardFailed}
}

// OwnText returns own rules as a program may give them again, or "" for nil.
func OwnText(own *statepb.OwnRules) string {
	if own == nil {
		return ""
	}
	r := RealmRules(new(catalog.ClusterView), own.Rules)
	r.DeadLetter, r.DiscardFailed = own.DeadLetter, own.DiscardFailed
	if own.DiscardOldest {
		return r.TextWithDiscard()
	}
	return r.Text()
}

// RulesText returns the rules in force for the API: a JSON object that includes their defaults.
func RulesText(r *realm.Rules) string {
	if !r.Any() {
		return "{}"
	}
	values := map[string]any{}
	for _, rule := range r.InForce() {
		values[rule.Key] = rule.Value
	}
	if r.DurableTTL > 0 {
		values["durable_ttl"] = r.DurableTTL.String()
	}
	text, _ := json.Marshal(values) // texts, numbers and flags always encode
	return string(text)
}

// Difference describes the rules of a valid text that differ from those in force, as in "max_deliveries: 3, not 5". It returns ""
// if there are none. deletesFailed says that the durable deletes a rejected message, also without discard_failed.
func Difference(inForce *realm.Rules, deletesFailed bool, text string) string {
	if text == "" {
		return ""
	}
	rules, _ := realm.ParseRules(text)
	have, want, given := byKey(inForce.Text()), byKey(rules.Text()), byKey(text) // only given has values such as false
	if deletesFailed && rules.DiscardFailed {
		delete(given, "discard_failed")
	}
	var list []string
	for _, key := range slices.Sorted(maps.Keys(given)) {
		if string(given[key]) != "null" && string(have[key]) != string(want[key]) {
			list = append(list, fmt.Sprintf("%s: %s, not %s", key, cmp.Or(string(have[key]), "none"), given[key]))
		}
	}
	return strings.Join(list, "; ")
}

func byKey(text string) (values map[string]json.RawMessage) {
	_ = json.Unmarshal([]byte(text), &values) // it is a JSON object, or blank
	return values
}

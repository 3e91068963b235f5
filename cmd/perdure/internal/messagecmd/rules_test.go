package messagecmd

import (
	"reflect"
	"testing"

	"github.com/perdure/perdure/realm"
)

// durable show prints each rule that a definition can have.
func TestEveryRuleIsShown(t *testing.T) {
	if shown := ruleFields(&realm.Rules{}); len(shown) > 0 {
		t.Errorf("without rules: %v", shown)
	}
	for rule := range reflect.TypeFor[realm.Rules]().Fields() {
		var r realm.Rules
		switch v := reflect.ValueOf(&r).Elem().FieldByIndex(rule.Index); v.Kind() {
		case reflect.String:
			v.SetString("x")
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		default:
			v.Set(reflect.ValueOf(1).Convert(v.Type()))
		}
		if len(ruleFields(&r)) == 0 && rule.Name != "DurableTTL" {
			t.Errorf("%s is not shown", rule.Name)
		}
	}
}

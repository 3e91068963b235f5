package messagecmd

import (
	"fmt"
	"reflect"
	"testing"
	"time"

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

func TestDaysAreShownAsDays(t *testing.T) {
	r := realm.Rules{MessageTTL: 2557 * 24 * time.Hour}
	if shown := fmt.Sprint(r.InForce()[0].Value); shown != "2557d" {
		t.Errorf("the text is %s", shown)
	}
	if sent := r.Text(); sent != `{"message_ttl":"61368h0m0s"}` {
		t.Errorf("the JSON is %s", sent)
	}
}

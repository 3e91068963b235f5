package messagecmd

import (
	"context"
	"fmt"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

// rulesOf returns the rules in force for a durable.
func rulesOf(ctx context.Context, a *client.Admin, d *client.DurableInfo) (*realm.Rules, error) {
	r, err := definition(ctx, a)
	if err != nil {
		return nil, err
	}
	if rules := r.RulesOf(d.Store, d.Name, d.Dynamic, d.Template); rules != nil {
		return rules, nil
	}
	return nil, fmt.Errorf("the definition that the server has does not list durable %s", d.Name)
}

func ruleFields(r *realm.Rules) (list []field) {
	for _, rule := range r.InForce() {
		list = append(list, field{rule.Key, rule.Value})
	}
	return list
}

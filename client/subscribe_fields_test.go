package client

import (
	"fmt"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// encodedOrders returns a batch of messages that end with an order.
func encodedOrders(t *testing.T, o message.Options, before ...*message.Message) message.Batch {
	t.Helper()
	order := (&message.Message{Key: "ada"}).SetString("item", "pizza").SetInt("cents", 950).SetFloat("kg", 0.5).SetBool("paid", true)
	var b message.Builder
	for _, m := range append(before, order.SetHeader("source", "shop").SetHeader("empty", "")) {
		if err := b.Add(m); err != nil {
			t.Fatal(err)
		}
	}
	batch, err := message.ParseBatch(b.AppendTo(nil, o))
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

func deliveryOfKey(v *perdurepb.KeyedValue) Delivery {
	d, _ := keyChunk(nil, []keyEvent{{KeyedValue: v}}).pop()
	return d
}

// partsOf reads fields and headers that exist, that are of another kind, and that are missing.
func partsOf(d Delivery) string {
	pair := func(v any, ok bool) string { return fmt.Sprintf("%v,%v", v, ok) }
	return fmt.Sprintln(d.Key(), pair(d.Text("item")), pair(d.Int("cents")), pair(d.Float("kg")), pair(d.Float("cents")), pair(d.Bool("paid")),
		pair(d.Header("source")), pair(d.Header("empty")), "|", pair(d.Int("kg")), pair(d.Text("source")), pair(d.Header("item")), d.Field("none").Kind() == 0)
}

func TestPartsOfADelivery(t *testing.T) {
	const (
		order   = "ada pizza,true 950,true 0.5,true 950,true true,true shop,true ,true | 0,false ,false ,false true\n"
		nothing = " ,false 0,false 0,false 0,false false,false ,false ,false | 0,false ,false ,false true\n"
	)
	other := new(message.Message).SetString("item", "pasta").SetHeader("source", "phone")
	plain := &chunk{payload: &payload{batch: encodedOrders(t, message.Options{}, &message.Message{Body: []byte("x")}, other)}}
	packed := &chunk{payload: &payload{batch: encodedOrders(t, message.Options{Head: message.CompressS2, Body: message.CompressS2}, other, other, other, other)}}
	value := deliveryOfKey(&perdurepb.KeyedValue{Key: "ada", Message: encodedOrders(t, message.Options{}).Bytes()})
	for name, c := range map[string]struct {
		d    Delivery
		want string
	}{
		"in a batch":        {Delivery{c: plain, pos: 2}, order},
		"compressed":        {Delivery{c: packed, pos: 4}, order},
		"value of a key":    {value, order},
		"only a body":       {Delivery{c: plain}, nothing},
		"body of a key":     {deliveryOfKey(&perdurepb.KeyedValue{Body: []byte("x")}), nothing},
		"damaged value":     {deliveryOfKey(&perdurepb.KeyedValue{Message: []byte("x")}), nothing},
		"deletion":          {deliveryOfKey(&perdurepb.KeyedValue{Deleted: true}), nothing},
		"end of a snapshot": {deliveryOfKey(nil), nothing},
		"zero":              {Delivery{}, nothing},
	} {
		if got := partsOf(c.d); got != c.want {
			t.Errorf("%s:\n got %swant %s", name, got, c.want)
		}
	}
}

func TestPartsOfADeliveryAllocateNothing(t *testing.T) {
	d := Delivery{c: &chunk{payload: &payload{batch: encodedOrders(t, message.Options{})}}}
	var item, source, key string
	var cents int64
	// AllocsPerRun rounds down, so other goroutines do not disturb so many runs.
	n := testing.AllocsPerRun(10_000, func() {
		item, _ = d.Text("item")
		cents, _ = d.Int("cents")
		source, _ = d.Header("source")
		key = d.Key()
	})
	if n != 0 || item != "pizza" || cents != 950 || source != "shop" || key != "ada" {
		t.Errorf("%v allocations for %s, %d, %s and %s", n, item, cents, source, key)
	}
}

package message

import (
	"math"
	"testing"
)

func TestPriorityOfAField(t *testing.T) {
	cases := []struct {
		set  func(*Message)
		want int
	}{
		{func(m *Message) { m.SetInt("p", 7) }, 7},
		{func(m *Message) { m.SetInt("p", 19) }, 19},
		{func(m *Message) { m.SetInt("p", math.MaxInt64) }, 20},
		{func(m *Message) { m.SetInt("p", -3) }, 0},
		{func(m *Message) { m.SetFloat("p", 2.9) }, 2},
		{func(m *Message) { m.SetFloat("p", math.NaN()) }, 0},
		{func(m *Message) { m.SetString("p", "12") }, 12},
		{func(m *Message) { m.SetString("p", "high") }, 0},
		{func(m *Message) { m.SetBool("p", true) }, 0},
		{func(m *Message) { m.SetInt("other", 5) }, 0},
	}
	var builder Builder
	for _, c := range cases {
		var m Message
		c.set(&m)
		if err := builder.Add(&m); err != nil {
			t.Fatal(err)
		}
	}
	b, err := ParseBatch(builder.AppendTo(nil, Options{}))
	if err != nil {
		t.Fatal(err)
	}
	fields := b.Keys("p")
	for i, c := range cases {
		if got := fields.Priority(i, 20); got != c.want {
			t.Errorf("message %d has level %d, want %d", i, got, c.want)
		}
	}
}

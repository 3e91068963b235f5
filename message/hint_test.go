package message

import (
	"fmt"
	"strings"
	"testing"
)

func TestWarningsAboutPatterns(t *testing.T) {
	offered := []string{"orders.>", "bills.*"}
	for pattern, want := range map[string]string{
		"orders.#":                     `write "orders.>"`,
		"#":                            `write ">"`,
		"orders.+.new":                 `write "orders.*.new"`,
		"orders.#.new":                 `write "orders.*.new", and a further pattern`,
		"orders/+/#":                   `write "orders.*.>"`,
		"orders.eu.new, orders.us.new": `["orders.eu.new", "orders.us.new"]`,
		"orders.# bills.#":             `["orders.>", "bills.>"]`,
		"orders.eu,":                   `write "orders.eu"`,
		"orders.Ann%":                  "matches % only as it is",
		"order.*.new":                  "none of the subjects that lead to the store (orders.>, bills.*)",
		"Orders.*.new":                 "none of the subjects",
		"bills.a.b":                    "none of the subjects",
		"orders.*.new":                 "", "*.eu": "", ">": "", "orders.c#": "", "orders.+49": "", "orders.a/b": "", "orders..": "",
	} {
		for _, got := range [][]string{Warnings("", []string{pattern}, offered), Warnings(fmt.Sprintf(`{"subject":{"like":%q}}`, pattern), nil, offered)} {
			if len(got) != min(len(want), 1) || want != "" && !strings.Contains(got[0], want) {
				t.Errorf("%s: %q, want %q", pattern, got, want)
			}
		}
	}
}

func TestWarningsAboutMatchers(t *testing.T) {
	for matcher, want := range map[string]string{
		`{"customer.country":"DE"}`:              "do not look into nested messages",
		`{"paid":true}`:                          "",
		`{"subject":"orders.#"}`:                 `write {"subject":{"like":"orders.>"}}`,
		`{"subject":"order.eu"}`:                 "none of the subjects",
		`{"subject":{"not":{"like":"test.#"}}}`:  `write "test.>"`,
		`{"a":{"is":9007199254740993.0}}`:        "9007199254740993.0 is rounded to 9007199254740992",
		`{"a":[1, -9223372036854775809]}`:        "is rounded to -9223372036854775808",
		`{"a":{"min":1e-999999}}`:                "is rounded to 0",
		`{"a":{"max":0.1234567890123456789012}}`: "is rounded to 0.12345678901234568",

		`{"a":[0.1, 1e18, 1E300, -0.0, 100, 7.50, 9007199254740993, 0.000001, -1.5e-7, true]}`: "",
		`{"a":"9007199254740993.0", "9007199254740993e0":"#", "gate":7}`:                       "",
		`{"subject":{"not":{"like":"tests.>"}}, "route":{"like":"other.>"}}`:                   "",
		`{"a":`: "", ``: "",
	} {
		if got := Warnings(matcher, nil, []string{"orders.>"}); len(got) != min(len(want), 1) || want != "" && !strings.Contains(got[0], want) {
			t.Errorf("%s: %q, want %q", matcher, got, want)
		}
	}
}

func TestWarningsAreBounded(t *testing.T) {
	var patterns []string
	for i := range MaxMatcherValues {
		patterns = append(patterns, fmt.Sprint(i, ".#"), "0.#")
	}
	if got := Warnings("", patterns, nil); len(got) != maxWarnings || got[0] == got[1] {
		t.Errorf("%q", got)
	}
}

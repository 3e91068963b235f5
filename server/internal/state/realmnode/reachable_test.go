package realmnode

import "testing"

func TestReachable(t *testing.T) {
	for _, tc := range []struct{ listen, client, want string }{
		{"[::]:7402", "s1.perdure:7400", "s1.perdure:7402"},
		{"0.0.0.0:7402", "[2001:db8::1]:7400", "[2001:db8::1]:7402"},
		{"127.0.0.1:7402", "s1.perdure:7400", "127.0.0.1:7402"},
		{"[::]:7402", "no address", "[::]:7402"},
	} {
		if got := reachable(tc.listen, tc.client); got != tc.want {
			t.Errorf("listening on %s, with clients at %s: %s, want %s", tc.listen, tc.client, got, tc.want)
		}
	}
}

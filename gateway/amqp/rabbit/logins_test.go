package rabbit

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func loginsOf(t *testing.T, text, vhost string) *Logins {
	t.Helper()
	l, err := read(t, []byte(text), vhost).Logins()
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestLoginsOfAnExport(t *testing.T) {
	text := string(export(t, "management"))
	l := loginsOf(t, text, "")
	if len(l.Users) != 1 || !l.Users[0].HasDigest() || len(l.Users[0].May) != 0 || !slices.Equal(omitted(l.Needless), []string{"user guest"}) {
		t.Errorf("got %+v", l)
	}
	want := []string{"topic permission shop on amq.topic"}
	if got := omitted(l.Lacking); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if l := loginsOf(t, text, "billing"); len(l.Users)+len(l.Lacking) != 0 {
		t.Errorf("a user of another virtual host moves: %+v", l)
	}
}

func TestPermissionsNeverWiden(t *testing.T) {
	const all = ".*"
	for _, c := range []struct {
		host, configure, write, read, writeKey, readKey, want string
		lacks, copies                                         bool
	}{
		{"/", all, "^.*$", all, all, all, "[publish subscribe create-durables]", false, false},
		{"/", "", all, "^$", all, all, "[publish]", false, false},
		{"/", "", all, all, all, all, "[publish subscribe]", false, true},
		{"/", all, "", all, all, all, "[subscribe]", false, true},
		{"/", "^a.*", "a.*", ".*a", all, all, "[]", false, true},
		{"/", "^$", "^$", "^$", all, all, "[]", false, true},
		{"/", "", "", "a(?!b)", all, all, "[]", true, false},
		{"/", all, all, all, "^a", all, "[subscribe]", true, false},
		{"/", all, all, all, all, "", "[publish subscribe]", true, false},
		{"*", all, all, all, all, all, "[]", true, false},
	} {
		l := loginsOf(t, fmt.Sprintf(`{"users":[{"name":"u"}],"permissions":[{"user":"u","configure":%q,"write":%q,"read":%q}],
			"topic_permissions":[{"user":"u","exchange":"x","write":%q,"read":%q}]}`, c.configure, c.write, c.read, c.writeKey, c.readKey), c.host)
		if got := fmt.Sprint(l.Users[0].May[c.host]); got != c.want || (len(l.Lacking) > 0) != c.lacks || (len(l.Users[0].Patterns) > 0) != c.copies {
			t.Errorf("%+v: got %s without %v", c, got, l.Lacking)
		}
	}
}

func TestUnusualUsers(t *testing.T) {
	for keys, want := range map[string]string{
		`"password":"hush"`:                        "fewer than 8",
		`"password_hash":""`:                       "no password",
		`"password_hash":"hush"`:                   "it has 3 bytes",
		`"password":"hush","password_hash":"hush"`: `user "u": it has both`,
		`"password":1234`:                          "must be texts",
		`"tags":"management, monitoring"`:          "monitors: true",
		`"tags":["policymaker"]`:                   "monitors: false",
		`"tags":"monitorng"`:                       "is unknown",
		`"tags":[1]`:                               "tags must be",
		`"tags":[]},{"name":"u"`:                   "entry 2 of users",
		`"tags":[]},{"name":"a:b"`:                 "has a colon",

		`"password_hash":"hush","hashing_algorithm":"rabbit_password_hashing_md5"`: `its algorithm is "md5"`,
		`"tags":[]}],"permissions":[{"user":"u","vhost":"/"`:                       "entry 1 of permissions needs",
	} {
		l, err := read(t, []byte(`{"users":[{"name":"u",`+keys+`}]}`), "").Logins()
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(l.Lacking)
			for _, u := range l.Users {
				got += fmt.Sprintf("%q monitors: %t", u.Warnings, slices.ContainsFunc(u.Tags, monitors))
			}
		}
		if !strings.Contains(got, want) || strings.Contains(got, "hush") {
			t.Errorf("%s: got %s, want %s", keys, got, want)
		}
	}
}

func FuzzLogins(f *testing.F) {
	f.Add(export(f, "management"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if b, err := Read(data, ""); err == nil {
			if l, err := b.Logins(); (l == nil) == (err == nil) {
				t.Errorf("got %v and %v", l, err)
			}
		}
	})
}

package amqpcmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/gateway/amqp/rabbit"
	"github.com/perdure/perdure/realm"
)

func TestPasswordsNeedSecurity(t *testing.T) {
	const hashed, plain = `"password_hash":"wEaKRxjVH9voUOzEUVi06R6FLF3pa5OpYHL0Yng2eyUzO0sO"`, `"password":"guest"`
	for _, c := range []struct {
		security  *realm.Security
		key, want string
	}{
		{&realm.Security{}, hashed, "1 moved, 0 left out"},
		{&realm.Security{}, plain, "1 moved, 0 left out"},
		{nil, hashed, "0 moved, 1 left out"},
		{nil, plain, "0 moved, 1 left out"},
	} {
		file, err := rabbit.Read([]byte(`{"users":[{"name":"admin",`+c.key+`}]}`), "")
		if err != nil {
			t.Fatal(err)
		}
		logins, err := file.Logins()
		if err != nil {
			t.Fatal(err)
		}
		rp := &realmPlan{}
		err = rp.add(&realm.Realm{Security: c.security}, nil, logins, nil)
		got := fmt.Sprintf("%d moved, %d left out", len(rp.Changes), len(rp.Lacking))
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

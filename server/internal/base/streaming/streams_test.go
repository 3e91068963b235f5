package streaming

import "testing"

func TestALeakLeavesStreamsForOthers(t *testing.T) {
	s := NewStreams(90)
	leak := func(by Owner, store uint64) (releases []func()) {
		for range 1000 {
			release, err := s.Add(by, store, func(error) {})
			if err != nil {
				break
			}
			releases = append(releases, release)
		}
		return releases
	}
	ada := leak(Owner{Client: true, User: "ada"}, 1)
	got := [...]int{len(ada), len(leak(Owner{Client: true, User: "ada"}, 2)), len(leak(Owner{Client: true}, 1)), len(leak(Owner{Client: true}, 2)), len(leak(Owner{}, 1))}
	if want := [...]int{60, 0, 20, 7, 1000}; got != want {
		t.Errorf("ada, ada at another store, two stores without logins, and a gateway get %v streams, want %v", got, want)
	}
	for _, release := range ada {
		release()
		release()
	}
	if again := len(leak(Owner{Client: true, User: "ada"}, 1)); again != 42 {
		t.Errorf("after closing hers, ada gets %d streams", again)
	}
}

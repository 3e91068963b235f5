package states

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
)

// The work of the save sits in a system call, which no context ends.
func TestSaveLeavesAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &States{ReadPatience: readPatience}
		s.options.Go = func(f func()) { go f() }
		s.options.Register = func(func(error)) (func(), error) { return func() {}, nil }
		cured, cure := context.WithTimeout(t.Context(), appliedPatience)
		defer cure()
		refusal := fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "its disk hangs")
		target := &Target{Cluster: &catalog.ClusterView{}, Hung: func() *fault.Fault { return refusal }}
		target.Do = func(context.Context, func(*service.Core)) error {
			<-cured.Done()
			return cured.Err()
		}
		err := s.Save(t.Context(), target, &perdurepb.SaveClusterRequest{Online: true}, func(*perdurepb.SaveClusterResponse) error { return nil })
		if !errors.Is(err, refusal) || cured.Err() != nil {
			t.Errorf("the save ends with %v", err)
		}
	})
}

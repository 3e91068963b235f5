package report

import (
	"fmt"
	"time"

	"github.com/perdure/perdure/cluster"
)

// timeProblems reports a cluster whose time differs from the clocks. That lasts only below cluster.LevelSteady.
// led is the status of the leader, or nil on other servers.
func timeProblems(led *cluster.Status) []string {
	if led == nil || led.Ahead.Abs() <= cluster.MostTimeError {
		return nil
	}
	where, effect := "ahead of", "delivery times come early, and delays and times to live take twice as long"
	if led.Ahead < 0 {
		where, effect = "behind", "delays are late, and times to live take half as long"
	}
	return []string{fmt.Sprintf("the cluster's time is %v %s the clocks of its servers, because a clock was wrong: stamps are wrong, %s; "+
		"check the clocks, and run perdure realm upgrade, because level %d corrects the time at once",
		led.Ahead.Abs().Round(time.Second), where, effect, cluster.LevelSteady)}
}

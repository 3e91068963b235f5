package amqp

import (
	"fmt"
	"testing"
	"time"

	"github.com/perdure/perdure/server/metrics"
)

func TestSeriesOfExchangesAndLettersAreBounded(t *testing.T) {
	var u unroutables
	now := time.Unix(1, 0)
	for i := range metrics.MaxExchanges + 7 {
		u.add(exchangeLabels{"/", fmt.Sprint(i)}, now)
	}
	equal(t, "messages of further exchanges", u.snapshot()[exchangeLabels{"/", metrics.Other}], 7)
	u.add(exchangeLabels{"/", "late"}, now.Add(unroutableIdle))
	equal(t, "messages of a later exchange", u.snapshot()[exchangeLabels{"/", "late"}], 1)

	letters := letterGauges{}
	for i := range 5 {
		letters.add(letterLabels{"/", fmt.Sprint(i), "full"}, letterGauge{1, time.Duration(i)})
	}
	letters.limit(2)
	equal(t, "series of letters", len(letters), 3)
	equal(t, "the youngest letters", letters[letterLabels{vhost: "/"}], letterGauge{3, 2})
}

package message

import "testing"

func TestRealEndOfADelayReplacesItsDeliveryTime(t *testing.T) {
	m, err := FromRecord([]byte(`{"due_at":"2030-01-01T13:00:00Z","deliver_at":"2030-01-01T11:00:00Z","fields":{},"headers":{},"body":""}`))
	if err != nil || m.DeliverAt.UTC().Hour() != 13 {
		t.Errorf("got %+v and %v; want a delivery at 13:00", m, err)
	}
}

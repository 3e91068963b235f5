package bench

import "testing"

func TestSharesCompareEqualLoads(t *testing.T) {
	load := func(protocol string, together int, rate float64) *Figures {
		return &Figures{Scenario: "http", Protocol: protocol, Together: together, MsgsPerSec: rate, More: map[string]float64{}}
	}
	list := []*Figures{
		load(ProtocolGRPC, 100, 1000), load(ProtocolHTTP, 100, 250), load(ProtocolHTTPKeys, 100, 200),
		load(ProtocolHTTP, 0, 6), load(ProtocolGRPC, 0, 10), load(ProtocolHTTP, 5, 50),
	}
	SetShares(list)
	for i, want := range []float64{0, 0.25, 0.2, 0.6, 0, 0} {
		if got := list[i].More[shareOfGRPC]; got != want {
			t.Errorf("%s has the share %v, want %v", list[i].Describe(), got, want)
		}
	}
}

func TestRefusedAcknowledgementsEndTheRun(t *testing.T) {
	if err := allAcknowledged([]byte(`{"ack":["OK","OK"]}`), 2); err != nil {
		t.Error(err)
	}
	for _, answer := range []string{`{}`, `{"ack":["OK"]}`, `{"ack":["OK","NOT_OWNER"]}`} {
		if allAcknowledged([]byte(answer), 2) == nil {
			t.Errorf("%s passes as the answer to two acknowledgements", answer)
		}
	}
}

func TestReceivedBodiesAreRead(t *testing.T) {
	const answer = `{"messages":[{"receipt":"r1","body":"\"receipt\":\"x"},{"receipt":"r2","body":null,"body_base64":"/w=="}],"lease_ms":1}`
	got := ""
	err := eachReceived([]byte(answer), func(receipt, body []byte) { got += string(receipt) + "=" + string(body) + " " })
	if want := "r1=\"receipt\":\"x r2=\xff "; got != want || err != nil {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
}

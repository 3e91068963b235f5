package recovery

import (
	"encoding/json"
	"strings"
	"testing"
)

// Servers of different releases exchange these values. A renamed field must keep its key.
func TestCallsKeepTheirEncoding(t *testing.T) {
	for _, tc := range []struct {
		value   any
		encoded string
	}{
		{&statesResponse{}, `{"promotions":[1,2],"pending":true,"epochs":{"1":2},"states":[],"others":[],"bad":["b"]}`},
		{&republishedRequest{}, `{"store":"s","to":"t","lost":[]}`},
		{&republishedResponse{}, `{"leads":true,"linked":true,"repeated":[1]}`},
		{&pathEndsRequest{}, `{"paths":[["a","b"]],"series":[1],"keys":{"f":["YQ=="]}}`},
		{&pathEnd{}, `{"answered":true,"discards":"d","refuses":true,"last_value":"l","last":{"1":2},"key_fields":["f"],"foreign":[1]}`},
		{&dryRunRequest{}, `{"store":"s","lost":[],
			"facts":{"1":{"Stamp":1,"Age":2,"TTL":3,"Onward":{"DiedIn":"d"}},"3":{"Stamp":1,"Age":2,"TTL":3}},
			"choices":{"Expired":true,"Without":{"a":"given-up"},"Successors":{"a":"b"}}}`},
		{&dryRunResponse{}, `{"lost":[],"unsure":1,"judged":true,"born":{"1":2},"left_out":{"missing":{"a":1}},"deletes":true}`},
	} {
		want := strings.Join(strings.Fields(tc.encoded), "")
		if err := json.Unmarshal([]byte(want), tc.value); err != nil {
			t.Errorf("%T: %v", tc.value, err)
		}
		if got, err := json.Marshal(tc.value); err != nil || string(got) != want {
			t.Errorf("%T: %v\n got %s\nwant %s", tc.value, err, got, want)
		}
	}
}

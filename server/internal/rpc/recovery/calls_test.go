package recovery

import (
	"encoding/json"
	"strings"
	"testing"
)

// Servers of different releases exchange these values. A renamed field must keep its key, which is that of release 0.5.0.
func TestCallsKeepTheirEncoding(t *testing.T) {
	const (
		some  = `{"Messages":1,"Bytes":2}`
		taken = `{"Used":{"a":` + some + `},"Full":{"a":true}}`
		limit = `{"durable":"d","matcher":"m","left":` + some + `,"refuses":true,"keyed":true,"field":"f"}`
	)
	for _, tc := range []struct {
		value   any
		encoded string
	}{
		{&statesResponse{}, `{"promotions":[1,2],"pending":true,"epochs":{"1":2},"states":[],"others":[],"bad":["b"]}`},
		{&republishedRequest{}, `{"store":"s","to":"t","lost":[]}`},
		{&republishedResponse{}, `{"leads":true,"linked":true,"repeated":[1]}`},
		{&capacityRequest{}, `{"stores":["s"],"durable":"d","keys":["YQ=="],"series":[1],"trails":{"s":["a"]}}`},
		{&storeCapacity{}, `{"level":3,"limits":[` + limit + `],"refusing":[],"dying":` + some + `,"backlogs":{"a":` + some + `},
			"values":{"0":{"Series":1,"Number":2}},"last":{"1":2},"belated":["b"],"letters":["l"]}`},
		{&dryRunRequest{}, `{"store":"s","lost":[],
			"facts":{
				"1":{"Stamp":1,"Age":2,"TTL":3,"Bytes":4,"Onward":{"Rooms":{"a":[0]},"Keys":[{"Room":1,"Value":null}],"DiedIn":"d","Bytes":5}},
				"2":{"Stamp":1,"Age":2,"TTL":3,"Bytes":4,"Onward":{"Bytes":5}},
				"3":{"Stamp":1,"Age":2,"TTL":3,"Bytes":4}},
			"choices":{"Expired":true,"Without":{"a":"given-up"},"Successors":{"a":"b"},"Letters":{"a":["b"]}},
			"taken":` + taken + `,
			"links":{
				"Rooms":[{"Name":"n","Left":` + some + `,"Coming":` + some + `,"Doubt":"d","Trail":["a"],"Values":{"Trail":["a"]},
					"Refuses":true,"Contested":true}],
				"Coming":{"a":` + some + `},"Kept":[{"Trail":["a"],"Silent":true,"Last":{"1":2}}],"Letters":{"a":null}}}`},
		{&dryRunResponse{}, `{"lost":[],"unsure":1,"judged":true,"born":{"1":2},"left_out":{"full":{"a":1}},
			"taken":` + taken + `,"refusal":"r","deletes":true,"gives_up":true,"crowded":["c"],"advice":["a"]}`},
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

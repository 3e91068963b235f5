package clustercmd

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/perdure/perdure/store/statefile"
)

func TestStateShowNamesTheRetention(t *testing.T) {
	var m statefile.Manifest
	if err := json.Unmarshal([]byte(`{"stores": [{"name": "orders", "durables": [{"name": "_all"}]}]}`), &m); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	printManifest(&out, &m)
	if strings.Contains(out.String(), "_all") || !strings.Contains(out.String(), "(retention)") {
		t.Errorf("printed\n%s", &out)
	}
}

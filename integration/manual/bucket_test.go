//go:build unix

package manual

import "encoding/json"

// parseForBucket checks the form of a document for an object store. No store of the tests judges it as AWS does.
func (r *reader) parseForBucket(b block) {
	if !json.Valid([]byte(b.text)) {
		r.t.Errorf("this is not JSON:\n%s", b.text)
	}
}

package messagecmd

import (
	"bytes"
	"errors"
	"io"
	"math"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
)

// anyValue draws a value of any kind.
func anyValue(t *rapid.T, depth int) message.Value {
	text := rapid.String()
	raw := rapid.SliceOf(rapid.Byte())
	floats := rapid.OneOf(rapid.Float64(), rapid.SampledFrom([]float64{math.NaN(), math.Inf(1), math.Inf(-1), 1}))
	instant := rapid.Custom(func(t *rapid.T) time.Time { return time.Unix(rapid.Int64Range(-1e12, 1e12).Draw(t, "seconds"), 5) })
	nested := func() *message.Message {
		if depth > 2 {
			return &message.Message{}
		}
		return new(message.Message).Set("in", anyValue(t, depth+1))
	}
	switch rapid.IntRange(0, 11).Draw(t, "kind") {
	case 0:
		return message.String(text.Draw(t, "text"))
	case 1:
		return message.Int(rapid.Int64().Draw(t, "int"))
	case 2:
		return message.Float(floats.Draw(t, "float"))
	case 3:
		return message.Bool(rapid.Bool().Draw(t, "bool"))
	case 4:
		return message.Bytes(raw.Draw(t, "bytes"))
	case 5:
		return message.Time(instant.Draw(t, "time"))
	case 6:
		return message.Floats(rapid.SliceOf(floats).Draw(t, "floats"))
	case 7:
		return message.Times(rapid.SliceOf(instant).Draw(t, "times"))
	case 8:
		return message.Ints(rapid.SliceOf(rapid.Int64()).Draw(t, "ints"))
	case 9:
		return message.BytesArray(rapid.SliceOf(raw).Draw(t, "several bytes"))
	case 10:
		return message.NestedArray([]*message.Message{nested(), {}})
	}
	return message.Nested(nested())
}

// store import reads the output of sub -o json without loss. The test draws messages, prints and
// reads them.
func TestImportReadsOutputOfSub(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &message.Message{Body: rapid.SliceOf(rapid.Byte()).Draw(t, "body"), Key: rapid.SampledFrom([]string{"", "k"}).Draw(t, "key")}
		for _, name := range rapid.SliceOfNDistinct(rapid.StringMatching(`[a-z]{1,3}`), 0, 4, rapid.ID).Draw(t, "names") {
			m.Set(name, anyValue(t, 1))
			m.SetHeader(name, rapid.String().Draw(t, "header"))
		}
		if rapid.Bool().Draw(t, "control") {
			m.TTL, m.DeliverAt = 90*time.Second, time.Unix(1e9, 7)
		}
		var line bytes.Buffer
		if err := cli.WriteJSONLine(&line, newMessageView(math.MaxUint64, time.Unix(1e9, 0), 2, m)); err != nil {
			t.Fatal(err)
		}
		got, err := portable.NewReader(&line, portable.JSONLines).Next()
		if err != nil || !got.Equal(m) {
			t.Fatalf("%+v became %+v, %v", m, got, err)
		}
	})
}

// The output of sub -o json is stable, because programs read it.
func TestMessagesKeepTheirValues(t *testing.T) {
	m := new(message.Message).SetTime("at", time.Unix(0, 0)).SetBytes("sig", []byte{0, 1, 2}).SetFloat("r", math.NaN()).SetInt("n", 1).SetHeader("h", "x")
	m.Body = []byte("b")
	var line strings.Builder
	if err := cli.WriteJSONLine(&line, newMessageView(7, time.Unix(0, 0), 1, m)); err != nil {
		t.Fatal(err)
	}
	const want = `{"id":7,"stamp":"1970-01-01T00:00:00Z","count":1,` +
		`"typed":{"at":{"_time":"1970-01-01T00:00:00Z"},"sig":{"_bytes":"AAEC"},"r":{"_float64":"NaN"}},` +
		`"fields":{"at":"1970-01-01T00:00:00Z","sig":"AAEC","r":"NaN","n":1},"headers":{"h":"x"},"body":"b"}` + "\n"
	if line.String() != want {
		t.Errorf("it is\n%s, want\n%s", line.String(), want)
	}
}

// If a message cannot be printed, the messages before it are written and counted.
func TestPrintAll(t *testing.T) {
	var writes, printed int
	w := writerFunc(func(b []byte) (int, error) { writes++; return len(b), nil })
	print := func(w io.Writer, _ client.Delivery) error {
		if printed++; printed == 2501 {
			_, _ = io.WriteString(w, "half")
			return errors.New("damaged")
		}
		_, err := io.WriteString(w, strings.Repeat("x", 100))
		return err
	}
	n, err := printAll(w, make([]client.Delivery, 2000), print, false)
	if n != 2000 || err != nil || writes != 4 {
		t.Errorf("%d messages in %d writes, %v", n, writes, err)
	}
	if n, err = printAll(w, make([]client.Delivery, 2000), print, false); n != 500 || err == nil {
		t.Errorf("%d messages, %v", n, err)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

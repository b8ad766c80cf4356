package tenure

import (
	"encoding/json/v2"
	"net/netip"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"
)

type allTypes struct {
	Text     string
	Optional *string
	Count    int8
	Limit    *uint64
	Ratio    float64
	On       bool
	Pause    time.Duration
	IP       netip.Addr
	Raw      []byte
	List     []string
	Any      any
	Files    map[string]string
	Ports    map[string]int
	MaxIdle  int
	Renamed  string `json:"other-name"`
	DB       struct {
		Host    string
		Timeout time.Duration
	}
}

func decodePairs[T any](pairs ...string) (value T, err error) {
	keys := map[string][]byte{}
	for i := 0; i < len(pairs); i += 2 {
		keys[pairs[i]] = []byte(pairs[i+1])
	}
	err = decodeKeys("app/", keys, &value)
	return value, err
}

func TestTypeOfTheFieldDecidesHowAValueIsRead(t *testing.T) {
	got, err := decodePairs[allTypes](
		"text", "1.10\n", "optional", "null", "count", "-8\n", "limit", "18446744073709551615", "ratio", ".5", "on", "True",
		"pause", "1m30s", "ip", "10.0.0.1", "raw", "\xff\x00", "list", `["a"]`, "any", "007", "files/a/b.txt", "1",
		"files/c", "", "ports/http", "0x50", "max_idle", "2", "other-name", "x", "db", `{"host":"h","timeout":"1s"}`,
		"unknown/\xff", "\xff")
	want := allTypes{
		Text: "1.10\n", Optional: new("null"), Count: -8, Limit: new(uint64(1<<64 - 1)), Ratio: 0.5, On: true,
		Pause: 90 * time.Second, IP: netip.MustParseAddr("10.0.0.1"), Raw: []byte{0xff, 0}, List: []string{"a"}, Any: "007",
		Files: map[string]string{"a/b.txt": "1", "c": ""}, Ports: map[string]int{"http": 80}, MaxIdle: 2, Renamed: "x",
	}
	want.DB.Host, want.DB.Timeout = "h", time.Second
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v", got, err)
	}
	if whole, err := decodePairs[allTypes]("", `{"count":3}`); err != nil || whole.Count != 3 {
		t.Fatalf("got %+v, %v", whole, err)
	}
}

func TestErrorNamesTheKeyAndHidesTheValue(t *testing.T) {
	for key, values := range map[string][]string{
		"count": {"s3cret", "128", "1.5", "", "010", "null"}, "on": {"yes", "1"}, "ratio": {"NaN", "Inf"},
		"pause": {"30"}, "ip": {"s3cret"}, "list": {"s3cret"}, "db": {`{"timeout":"s3cret"}`}, "limit": {"-1"},
	} {
		for _, value := range values {
			_, err := decodePairs[allTypes](key, value)
			if err == nil || !strings.Contains(err.Error(), `"app/`+key+`"`) || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("%s = %q: %v", key, value, err)
			}
		}
	}
	for _, pairs := range [][]string{{"text/inner", "1"}, {"max_idle", "1", "maxIdle", "2"}} {
		if _, err := decodePairs[allTypes](pairs...); err == nil {
			t.Errorf("%q was accepted", pairs)
		}
	}
}

// The cases with a content type are left out, because etcd's API has none.
func TestKeysMakeTheSameDocumentAsInTheOtherClients(t *testing.T) {
	raw, err := os.ReadFile("../../../tests/document.json")
	if err != nil {
		t.Skip("it needs a checkout")
	}
	var cases []struct {
		About    string                `json:"about"`
		Keys     map[string][2]*string `json:"keys"`
		Document map[string]any        `json:"document"`
	}
	check(json.Unmarshal(raw, &cases))
	compared := 0
cases:
	for _, c := range cases {
		var pairs []string
		for key, stored := range c.Keys {
			if stored[1] != nil {
				continue cases
			}
			pairs = append(pairs, key, *stored[0])
		}
		compared++
		if got, err := decodePairs[map[string]any](pairs...); err != nil || !reflect.DeepEqual(got, c.Document) {
			t.Errorf("%s: got %v, %v", c.About, got, err)
		}
	}
	if compared == 0 {
		t.Error("no case was compared")
	}
}

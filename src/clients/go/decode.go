package tenure

// This file decodes keys into a program's type. encoding/json matches the names, from a tree in which each value stands
// as a number. The type of the field then decides how that value is read, because etcd's API has no content types.

import (
	"bytes"
	"encoding"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A key is split at its slashes into at most this many names. The last name keeps any further slashes.
const depthMax = 32

var (
	// YAML's versions disagree on whether such a number is octal.
	leadingZero = regexp.MustCompile(`^[+-]?0[0-9_]`)
	plainJSON   = json.JoinOptions(json.MatchCaseInsensitiveNames(true), json.WithUnmarshalers(json.UnmarshalFunc(
		func(raw []byte, to *time.Duration) (err error) {
			*to, err = time.ParseDuration(strings.Trim(string(raw), `"`))
			return err
		})))
)

// A folder has folders, and the numbers of values.
type folder map[string]any

type keyDecoder struct {
	prefix string
	keys   map[string][]byte
	// The key of each number.
	names []string
}

func decodeKeys(prefix string, keys map[string][]byte, to any) error {
	d := &keyDecoder{prefix: prefix, keys: keys, names: slices.Sorted(maps.Keys(keys))}
	root := folder{}
	for number, name := range d.names {
		root.add(slices.DeleteFunc(strings.SplitN(name, "/", depthMax), func(part string) bool { return part == "" }), number)
	}
	if _, isKey := keys[""]; isKey && len(root) == 0 {
		return d.decodeValue("", to)
	}
	tree, err := json.Marshal(root, json.Deterministic(true), jsontext.AllowInvalidUTF8(true))
	if err == nil {
		err = json.Unmarshal(tree, to, json.MatchCaseInsensitiveNames(true), json.WithUnmarshalers(json.UnmarshalFromFunc(d.decodeNode)))
	}
	if own, ok := errors.AsType[valueError](err); ok {
		return own
	} else if err != nil {
		return fmt.Errorf("the keys below %q: %w", prefix, err)
	}
	return nil
}

// add lets a folder hide a key of its name.
func (f folder) add(path []string, number int) {
	if len(path) == 0 {
		return
	}
	inner, isFolder := f[path[0]].(folder)
	switch {
	case len(path) > 1 && !isFolder:
		inner = folder{}
		f[path[0]] = inner
	case !isFolder:
		f[path[0]] = number
	}
	inner.add(path[1:], number)
}

func (d *keyDecoder) decodeNode(decoder *jsontext.Decoder, to any) error {
	target := reflect.ValueOf(to).Elem()
	isStringMap := target.Kind() == reflect.Map && target.Type().ConvertibleTo(reflect.TypeFor[map[string]string]())
	switch kind := decoder.PeekKind(); {
	case kind == '0':
		token, err := decoder.ReadToken()
		if err != nil {
			return err
		}
		number, _ := strconv.Atoi(token.String())
		return d.decodeValue(d.names[number], to)
	case kind == '{' && isStringMap:
		var tree map[string]any
		raw, err := decoder.ReadValue()
		if err = errors.Join(err, json.Unmarshal(raw, &tree)); err != nil {
			return err
		}
		flat := map[string]string{}
		maps.Copy(flat, target.Convert(reflect.TypeOf(flat)).Interface().(map[string]string))
		d.flatten("", tree, flat)
		target.Set(reflect.ValueOf(flat).Convert(target.Type()))
		return nil
	}
	return errors.ErrUnsupported
}

func (d *keyDecoder) flatten(path string, tree map[string]any, flat map[string]string) {
	for name, node := range tree {
		if number, isValue := node.(float64); isValue {
			flat[path+name] = string(d.keys[d.names[int(number)]])
		} else {
			d.flatten(path+name+"/", node.(map[string]any), flat)
		}
	}
}

// A valueError does not quote the value, which may be a secret.
type valueError struct {
	key    string
	wanted reflect.Type
}

func (e valueError) Error() string {
	wanted := e.wanted.String()
	if e.wanted == reflect.TypeFor[time.Duration]() {
		wanted = "duration, such as 1h30m or 500ms"
	} else if e.wanted.Name() == "" && e.wanted.Kind() == reflect.Struct {
		wanted = "JSON object for this struct"
	}
	return fmt.Sprintf("the value of %q is not a valid %s", e.key, wanted)
}

func (d *keyDecoder) decodeValue(name string, to any) error {
	if target := reflect.ValueOf(to).Elem(); decodeText(d.keys[name], target) != nil {
		return valueError{d.prefix + name, target.Type()}
	}
	return nil
}

func decodeText(value []byte, target reflect.Value) (err error) {
	text := strings.TrimSpace(string(value))
	switch to := target.Addr().Interface().(type) {
	case encoding.TextUnmarshaler:
		return to.UnmarshalText(bytes.Clone(value))
	case *[]byte:
		*to = bytes.Clone(value)
		return nil
	case *time.Duration:
		*to, err = time.ParseDuration(text)
		return err
	case *any:
		// Quotes are part of the text, as in a string field.
		if *to = nil; strings.HasPrefix(text, `"`) || json.Unmarshal(value, to) != nil {
			*to = string(value)
		}
		return nil
	}
	switch kind := target.Kind(); {
	case kind == reflect.String:
		target.SetString(string(value))
		return nil
	case kind == reflect.Pointer && target.Type().Elem().Kind() != reflect.String && (text == "" || text == "null"):
		target.SetZero()
		return nil
	case kind == reflect.Pointer:
		if target.IsNil() {
			target.Set(reflect.New(target.Type().Elem()))
		}
		return decodeText(value, target.Elem())
	case kind == reflect.Bool || target.CanInt() || target.CanUint() || target.CanFloat():
		if text == "null" {
			return errors.New("null would read as zero")
		}
		text = spellAsJSON(text)
	}
	return json.Unmarshal([]byte(text), target.Addr().Interface(), plainJSON)
}

// spellAsJSON reads the booleans and numbers of YAML, which `tenure apply` stores as they were written.
func spellAsJSON(word string) string {
	if word == "True" || word == "TRUE" || word == "False" || word == "FALSE" {
		return strings.ToLower(word)
	}
	if jsontext.Value(word).IsValid() || leadingZero.MatchString(word) {
		return word
	}
	if whole, err := strconv.ParseInt(word, 0, 64); err == nil {
		return strconv.FormatInt(whole, 10)
	}
	if number, err := strconv.ParseFloat(word, 64); err == nil {
		return strconv.FormatFloat(number, 'g', -1, 64)
	}
	return word
}

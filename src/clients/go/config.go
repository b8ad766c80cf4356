package tenure

// Invariant: the cache file only ever has keys that gave a good value, and is replaced as a whole.

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

var errBadValues = fmt.Errorf("%w configuration", ErrInvalid)

// ConfigOptions are for [Client.Config].
type ConfigOptions[T any] struct {
	// Default returns a new value for the keys to be decoded into. Fields without a key stay as it has set them.
	Default func() T
	// Check refuses a value by returning an error.
	Check func(T) error
	// File keeps the last good keys, readable only by its owner. With it, the program also starts if no member answers
	// within the client's timeout or the context's, or the stored values are not good.
	File string
	// AllowEmpty accepts a prefix without keys. Otherwise that is not a good value, because the prefix may be
	// misspelled, or the store may have lost its data.
	AllowEmpty bool
}

type cacheFile struct {
	Namespace string            `json:"namespace"`
	Prefix    string            `json:"prefix"`
	Keys      map[string][]byte `json:"keys"`
}

// Config follows the keys below a prefix such as "app/", decoded into a T. ctx limits only the wait for the first value.
// If a change does not fit, the last good value stays, and the status says why.
//
// The key app/db/host is the field DB.Host. Names match as in encoding/json, whose tags apply, but regardless of case,
// dashes and underscores. Keys without a field are ignored. A string, []byte or [encoding.TextUnmarshaler] gets the
// value as it is, a [time.Duration] is written as 1m30s, and any other type as JSON. A map of strings gets all keys
// below it, by the rest of their names. If the prefix is itself the only key, it has the whole value as JSON.
func (c *Client) Config[T any](ctx context.Context, prefix string, options *ConfigOptions[T]) (*Live[T], error) {
	s := &configSource[T]{client: c, prefix: prefix, ConfigOptions: orDefault(options)}
	if s.File != "" {
		s.File, _ = filepath.Abs(s.File)
		if err := s.checkFile(); err != nil {
			return nil, err
		}
	}
	// The file is read first, because the follower may replace it.
	saved, loadErr := s.load()
	if loadErr != nil && !errors.Is(loadErr, fs.ErrNotExist) {
		c.log.Warn("tenure: not using the saved configuration", "file", s.File, "error", loadErr)
	}
	config, err := startLive(c, prefix, s.apply)
	if err != nil {
		return nil, err
	}
	if err = config.waitForFirstValue(ctx); loadErr == nil && isAny(err, ErrUnavailable, errBadValues, context.DeadlineExceeded) {
		c.log.Warn("tenure: starting from the last good configuration", "file", s.File, "error", err)
		config.change(func() {
			// The store's value may have arrived meanwhile.
			if config.version > 0 {
				return
			}
			if config.value, config.version = saved, 1; config.rejection == nil {
				config.outage = err
			}
		})
		return config, nil
	}
	if err != nil {
		config.Close()
		return nil, err
	}
	return config, nil
}

type configSource[T any] struct {
	ConfigOptions[T]
	client *Client
	prefix string
	// The stored values, by the rest of their keys.
	keys, savedKeys map[string][]byte
	lastGood        *T
}

func (s *configSource[T]) apply(u update) (value T, isNew bool, err error) {
	if u.isListing {
		s.keys = map[string][]byte{}
	}
	for _, event := range u.events {
		if name := string(event.Kv.Key[len(s.prefix):]); event.Type == mvccpb.Event_DELETE {
			delete(s.keys, name)
		} else {
			s.keys[name] = event.Kv.Value
		}
	}
	if value, err = s.decode(s.keys); err != nil {
		return value, false, err
	}
	if err := s.save(); err != nil {
		s.client.log.Warn("tenure: cannot save the configuration", "file", s.File, "error", err)
	}
	isNew = s.lastGood == nil || !reflect.DeepEqual(*s.lastGood, value)
	s.lastGood = &value
	return value, isNew, nil
}

func (s *configSource[T]) decode(keys map[string][]byte) (value T, err error) {
	if len(keys) == 0 {
		rule := acceptNever
		if s.AllowEmpty {
			rule = acceptAlways
		}
		if err := checkEmpty(s.prefix, rule, false); err != nil {
			return value, err
		}
	}
	if s.Default != nil {
		value = s.Default()
	}
	if err = decodeKeys(s.prefix, keys, &value); err == nil && s.Check != nil {
		err = s.Check(value)
	}
	if err != nil {
		return value, fmt.Errorf("%w: %w", errBadValues, err)
	}
	return value, nil
}

// checkFile finds a wrong path now. Otherwise the program would find out when it has to start during an outage.
func (s *configSource[T]) checkFile() error {
	if info, err := os.Stat(s.File); err == nil && info.Mode().IsRegular() {
		return nil
	} else if err == nil {
		return invalidf("File %s is not a regular file", s.File)
	}
	probe, err := s.createTemporaryFile()
	if err != nil {
		return invalidf("%w: put File in a writable directory", err)
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}

// Several processes may share the file, so each has a temporary one of its own.
func (s *configSource[T]) createTemporaryFile() (*os.File, error) {
	return os.CreateTemp(filepath.Dir(s.File), filepath.Base(s.File)+".*")
}

func (s *configSource[T]) load() (value T, err error) {
	var saved cacheFile
	raw, err := readTextFile(s.File)
	if err == nil {
		err = json.Unmarshal(raw, &saved)
	}
	if err != nil {
		return value, err
	}
	if saved.Namespace != s.client.namespace || saved.Prefix != s.prefix {
		return value, errors.New("the file is for another namespace or prefix")
	}
	return s.decode(saved.Keys)
}

func (s *configSource[T]) save() error {
	if s.File == "" || (s.savedKeys != nil && maps.EqualFunc(s.keys, s.savedKeys, bytes.Equal)) {
		return nil
	}
	file, err := s.createTemporaryFile()
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	saved := cacheFile{Namespace: s.client.namespace, Prefix: s.prefix, Keys: s.keys}
	if err := errors.Join(json.MarshalWrite(file, saved, json.Deterministic(true)), file.Sync(), file.Close()); err != nil {
		return err
	}
	if err = os.Rename(file.Name(), s.File); err == nil {
		s.savedKeys = maps.Clone(s.keys)
	}
	return err
}

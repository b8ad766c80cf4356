package tenure

// This file turns the keys of a service into its list of instances. It must not know how they are watched.

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

var errNewStore = fmt.Errorf("%w: the store was replaced, and has no instances of the service", ErrInvalid)

// Discover follows the instances of a service, which are sorted by name. ctx limits only the wait for the first list.
//
// If the store is replaced by one without instances, the last list stays until one registers.
func (c *Client) Discover(ctx context.Context, service string) (*Live[[]Instance], error) {
	instances, err := c.followService(service)
	if err != nil {
		return nil, err
	}
	if err := instances.waitForFirstValue(ctx); err != nil {
		instances.Close()
		return nil, err
	}
	return instances, nil
}

func (c *Client) followService(service string) (*Live[[]Instance], error) {
	if service = strings.TrimSuffix(service, "/"); !isInstanceName(service) {
		return nil, invalidf("service %q: a name has only letters, digits and -._:, such as web", service)
	}
	prefix := servicesPrefix + service + "/"
	byName := map[string]Instance{}
	var published []Instance
	var isKeeping bool
	return startLive(c, prefix, func(u update) ([]Instance, bool, error) {
		before, isNew := byName, published == nil || isKeeping
		if u.isListing {
			byName = map[string]Instance{}
		}
		for _, event := range u.events {
			name := string(event.Kv.Key[len(prefix):])
			old, existed := before[name]
			delete(byName, name)
			// `tenure run --rolling` keeps its record beside the instances.
			if event.Type != mvccpb.Event_DELETE && name != "@rollout" {
				instance, err := decodeInstance(service, name, event.Kv.Value)
				if err == nil {
					byName[name], isNew = instance, isNew || !existed || !reflect.DeepEqual(old, instance)
					continue
				}
				c.log.Warn("tenure: ignoring an instance", "key", string(event.Kv.Key), "error", err)
			}
			isNew = isNew || existed
		}
		// In a store that was replaced or set back, missing instances have not deregistered.
		if isKeeping = len(byName) == 0 && (isKeeping || (u.isOtherStore && len(published) > 0)); isKeeping {
			return nil, false, errNewStore
		}
		if isNew = isNew || len(byName) != len(published); isNew {
			published = make([]Instance, 0, len(byName))
			for _, name := range slices.Sorted(maps.Keys(byName)) {
				published = append(published, byName[name])
			}
		}
		return published, isNew, nil
	})
}

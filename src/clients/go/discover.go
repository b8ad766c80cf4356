package tenure

// This file turns the keys of a service into its list of instances. It must not know how they are watched.

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Discover follows the instances of a service, which are sorted by name. ctx limits only the wait for the first list.
//
// If the store is replaced by one without instances, the last list stays until one registers. The status says
// that it is not current.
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
	// Whether the store that the published list comes from has been left since.
	var isOtherStore bool
	return startLive(c, prefix, func(u update) ([]Instance, bool, error) {
		before, isNew := byName, published == nil || isOtherStore
		isOtherStore = isOtherStore || u.isOtherStore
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
		if len(byName) == 0 && len(published) > 0 {
			if err := checkEmpty(prefix, acceptFromSameStore, isOtherStore); err != nil {
				return nil, false, err
			}
		}
		isOtherStore = false
		if isNew = isNew || len(byName) != len(published); isNew {
			published = make([]Instance, 0, len(byName))
			for _, name := range slices.Sorted(maps.Keys(byName)) {
				published = append(published, byName[name])
			}
		}
		return published, isNew, nil
	})
}

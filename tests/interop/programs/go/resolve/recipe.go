package main

import (
	"context"
	"encoding/json"
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/resolver"
)

// serviceResolver finds the instances of web at tenure:///web.
type serviceResolver struct {
	client *clientv3.Client
	stop   context.CancelFunc
}

func (serviceResolver) Scheme() string                        { return "tenure" }
func (serviceResolver) ResolveNow(resolver.ResolveNowOptions) {}
func (r serviceResolver) Close()                              { r.stop() }

func (r serviceResolver) Build(target resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		for ctx.Err() == nil {
			r.listAndWait(ctx, "services/"+target.Endpoint()+"/", conn)
			time.Sleep(200 * time.Millisecond)
		}
	}()
	return serviceResolver{r.client, stop}, nil
}

// listAndWait reports the instances, and returns after a change, an error or 30 s. In an outage, the last list stays.
func (r serviceResolver) listAndWait(ctx context.Context, prefix string, conn resolver.ClientConn) {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), 30*time.Second)
	defer cancel()
	list, err := r.client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		log.Printf("cannot list %s: %v", prefix, err)
		return
	}
	var state resolver.State
	for _, entry := range list.Kvs {
		var instance struct{ Addr string }
		if json.Unmarshal(entry.Value, &instance) == nil && instance.Addr != "" {
			state.Addresses = append(state.Addresses, resolver.Address{Addr: instance.Addr})
		}
	}
	_ = conn.UpdateState(state) // gRPC reports an empty list to its callers.
	<-r.client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(list.Header.Revision+1))
}

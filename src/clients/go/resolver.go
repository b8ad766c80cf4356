package tenure

// This file gives gRPC the addresses of a service. It must not know how they are stored.

import (
	"context"
	"fmt"

	"google.golang.org/grpc/resolver"
)

// Resolver lets gRPC find the instances of the service NAME at tenure:///NAME. Pass it to grpc.WithResolvers.
//
// It follows the service as [Client.Discover] does, so the last addresses stay in use during an outage.
func (c *Client) Resolver() resolver.Builder { return resolverBuilder{c} }

type resolverBuilder struct{ client *Client }

type serviceResolver struct{ close func() }

func (resolverBuilder) Scheme() string                        { return "tenure" }
func (serviceResolver) ResolveNow(resolver.ResolveNowOptions) {}
func (r serviceResolver) Close()                              { r.close() }

func (b resolverBuilder) Build(target resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	instances, err := b.client.followService(target.Endpoint())
	if err != nil {
		return nil, err
	}
	go func() {
		ctx := context.Background()
		if err := instances.waitForFirstValue(ctx); err != nil {
			conn.ReportError(err)
		}
		for list := range instances.Values(ctx) {
			var state resolver.State
			for _, instance := range list {
				if address := (resolver.Address{Addr: instance.HostPort}); address.Addr != "" {
					state.Addresses = append(state.Addresses, address)
				}
			}
			if _ = conn.UpdateState(state); len(state.Addresses) == 0 {
				conn.ReportError(fmt.Errorf("tenure: the service %q has no instance with an address", target.Endpoint()))
			}
		}
	}()
	return serviceResolver{instances.Close}, nil
}

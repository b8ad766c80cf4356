// Finds services for tests/system/dns-clients.sh, with Go's DNS resolver and with etcd's gRPC resolver.
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	dns := net.Resolver{PreferGo: true, Dial: func(_ context.Context, network, _ string) (net.Conn, error) {
		return net.Dial(network, "127.0.0.1:8600")
	}}
	_, targets, err := dns.LookupSRV(ctx, "web", "blue", "service.tenure")
	target := must(targets, err)[0]
	fmt.Println(must(dns.LookupHost(ctx, target.Target)), target.Port, len(must(dns.LookupHost(ctx, "big.service.tenure"))))

	client := must(clientv3.NewFromURL("127.0.0.1:2379"))
	resolvers, plaintext := grpc.WithResolvers(must(resolver.NewBuilder(client))), insecure.NewCredentials()
	// The store itself is the gRPC server here, and it needs a host name as the authority.
	authority := grpc.WithAuthority("localhost")
	connection := must(grpc.NewClient("etcd:///services/store", resolvers, authority, grpc.WithTransportCredentials(plaintext)))
	fmt.Println(must(health.NewHealthClient(connection).Check(ctx, &health.HealthCheckRequest{})).Status)
	manager := must(endpoints.NewManager(client, "services/go"))
	if err := manager.AddEndpoint(ctx, "services/go/1", endpoints.Endpoint{Addr: "127.0.0.9:80"}); err != nil {
		log.Fatal(err)
	}
}

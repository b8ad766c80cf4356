// Finds services for tests/system/dns-clients.sh, with Go's DNS resolver and with etcd's gRPC resolver. With the
// argument `follow`, it uses the resolver of Tenure's client instead.
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"time"

	"example.com/tenure"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// follow calls the service `moving` forever, and prints the address that has answered.
func follow() {
	resolvers := grpc.WithResolvers(must(tenure.Connect(&tenure.Options{Endpoints: []string{"127.0.0.1"}})).Resolver())
	plaintext := grpc.WithTransportCredentials(insecure.NewCredentials())
	connection := must(grpc.NewClient("tenure:///moving", resolvers, plaintext, grpc.WithAuthority("localhost")))
	for range time.Tick(100 * time.Millisecond) {
		var server peer.Peer
		_, err := health.NewHealthClient(connection).Check(context.Background(), &health.HealthCheckRequest{}, grpc.Peer(&server))
		if err == nil {
			fmt.Println(server.Addr)
		}
	}
}

func main() {
	if len(os.Args) > 1 && os.Args[1] == "follow" {
		follow()
	}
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

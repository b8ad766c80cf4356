package tenure_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"example.com/tenure"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
)

func connect() *tenure.Client {
	t, err := tenure.Connect(nil)
	if err != nil {
		log.Fatal(err)
	}
	return t
}

func ExampleConnect() {
	t, err := tenure.Connect(nil) // reads TENURE_ENDPOINTS and the other variables
	if err != nil {
		log.Fatal(err)
	}
	defer t.Close()

	// The methods of etcd's client wait for as long as their context lasts.
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if _, err := t.Put(ctx, "hello", "world"); err != nil {
		log.Fatal(err)
	}
	answer, err := t.Get(ctx, "hello")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", answer.Kvs[0].Value)
	// Output: world
}

func ExampleClient_Lock() {
	t := connect()
	defer t.Close()

	options := &tenure.LockOptions{Wait: time.Minute}
	err := t.Lock(context.Background(), "deploy", options, func(ctx context.Context, lock *tenure.Claim) error {
		fmt.Println("deploying")
		return lock.Put(ctx, "release/version", "v2")
	})
	switch {
	case errors.Is(err, tenure.ErrHeld):
		fmt.Println("somebody else is deploying")
	case errors.Is(err, tenure.ErrFenced):
		fmt.Println("the lock was lost")
	case err != nil:
		log.Fatal(err)
	}
	// Output: deploying
}

func ExampleClient_Campaign() {
	t := connect()
	defer t.Close()

	err := t.Campaign(context.Background(), "scheduler", "node-1:9000", nil, func(ctx context.Context, me *tenure.Claim) error {
		for round := range 3 {
			// After ErrFenced, this process stands again.
			if err := me.Put(ctx, "scheduler/round", fmt.Sprint(round)); err != nil {
				return err
			}
		}
		return nil // resigns
	})
	fmt.Println(err)
	// Output: <nil>
}

func ExampleClient_Register() {
	ctx, t := context.Background(), connect()
	defer t.Close() // also removes the instance

	options := &tenure.RegisterOptions{Meta: map[string]string{"zone": "a"}}
	if _, err := t.Register(ctx, "web/1", "http://10.0.0.7:8080", options); err != nil {
		log.Fatal(err)
	}
	web, err := t.Discover(ctx, "web")
	if err != nil {
		log.Fatal(err)
	}
	for _, instance := range web.Value() {
		fmt.Println(instance.Name, instance.HostPort, instance.Meta["zone"])
	}
	// Output: 1 10.0.0.7:8080 a
}

func ExampleClient_Resolver() {
	ctx, t := context.Background(), connect()
	defer t.Close()
	// A member stands in for your gRPC server here.
	if _, err := t.Register(ctx, "orders/1", t.Endpoints()[0], nil); err != nil {
		log.Fatal(err)
	}

	orders, err := grpc.NewClient("tenure:///orders",
		grpc.WithResolvers(t.Resolver()),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithAuthority("localhost"))
	if err != nil {
		log.Fatal(err)
	}
	defer orders.Close()
	fmt.Println(health.NewHealthClient(orders).Check(ctx, &health.HealthCheckRequest{}))
	// Output: status:SERVING <nil>
}

func ExampleClient_Config() {
	ctx, t := context.Background(), connect()
	defer t.Close()
	if _, err := t.Put(ctx, "shop/db/timeout", "3s"); err != nil {
		log.Fatal(err)
	}

	type Settings struct {
		Workers int
		DB      struct{ Timeout time.Duration }
	}
	settings, err := t.Config(ctx, "shop/", &tenure.ConfigOptions[Settings]{
		Default: func() Settings { return Settings{Workers: 4} },
	})
	if err != nil {
		log.Fatal(err)
	}
	for s := range settings.Values(ctx) {
		fmt.Println(s.Workers, s.DB.Timeout)
		if s.Workers == 8 {
			break
		}
		if _, err := t.Put(ctx, "shop/workers", "8"); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// 4 3s
	// 8 3s
}

// Watch prints the values of app/color, and exits when its one watch ends. It relies on the retries of etcd's client,
// whose failure the manual's service would hide by watching again.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	etcd "go.etcd.io/etcd/client/v3"
)

func main() {
	user, password := os.Getenv("ETCD_USER"), os.Getenv("ETCD_PASSWORD")
	client, err := etcd.New(etcd.Config{Endpoints: os.Args[1:], Username: user, Password: password})
	if err != nil {
		log.Fatal(err)
	}
	current, err := client.Get(context.Background(), "app/color")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", current.Kvs[0].Value)
	for changes := range client.Watch(context.Background(), "app/color", etcd.WithRev(current.Header.Revision+1)) {
		err = changes.Err()
		for _, change := range changes.Events {
			fmt.Printf("%s\n", change.Kv.Value)
		}
	}
	log.Fatal("the watch has ended: ", err)
}
